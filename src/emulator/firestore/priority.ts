/** Decides lock conflicts in production mode. Both numbers come from one counter. */
export type Priority = {
  /** When the first attempt began. A retry inherits it. */
  readonly age: number;
  /** When this attempt began. It breaks the tie between two attempts of one transaction. */
  readonly serial: number;
};

/** Sorts the oldest first. */
export const byPriority = (a: Priority, b: Priority): number =>
  a.age - b.age || a.serial - b.serial;

export const isOlder = (a: Priority, b: Priority): boolean => byPriority(a, b) < 0;

/** The id carries the age, so that a retry inherits it however long ago its predecessor ended. */
export const transactionId = (prefix: string, { age, serial }: Priority): string =>
  age === serial ? `${prefix}-${serial}` : `${prefix}-${serial}-${age}`;

/** `undefined` for an id that was not made with this prefix. */
export function ageIn(prefix: string, id: string): number | undefined {
  if (!id.startsWith(prefix)) return undefined;
  const [, serial, age = serial] =
    /^-(\d{1,15})(?:-(\d{1,15}))?$/.exec(id.slice(prefix.length)) ?? [];
  return age === undefined ? undefined : Number(age);
}
