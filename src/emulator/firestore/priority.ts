/**
 * A transaction's rank in lock conflicts in production mode, where the older transaction wins. Both
 * numbers come from one counter that grows with each new transaction.
 */
export type Priority = {
  /** The counter value at which the transaction's first attempt began. A retry keeps this value. */
  readonly age: number;
  /** The counter value at which this attempt began. It orders two attempts of one transaction. */
  readonly serial: number;
};

/** Sorts the oldest first. */
export const byPriority = (a: Priority, b: Priority): number =>
  a.age - b.age || a.serial - b.serial;

export const isOlder = (a: Priority, b: Priority): boolean => byPriority(a, b) < 0;

/**
 * Builds a transaction id that includes the transaction's age. A retry names the id of its previous
 * attempt, and so keeps its priority however long ago that attempt ended.
 */
export const transactionId = (prefix: string, { age, serial }: Priority): string =>
  age === serial ? `${prefix}-${serial}` : `${prefix}-${serial}-${age}`;

/** Reads the age from a transaction id; `undefined` if the id was not made with this prefix. */
export function ageIn(prefix: string, id: string): number | undefined {
  if (!id.startsWith(prefix)) return undefined;
  const [, serial, age = serial] =
    /^-(\d{1,15})(?:-(\d{1,15}))?$/.exec(id.slice(prefix.length)) ?? [];
  return age === undefined ? undefined : Number(age);
}
