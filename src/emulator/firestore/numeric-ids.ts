const numericPattern = /^__id(-?[1-9]\d{0,18})__$/;

/**
 * The number that a document id such as `__id7__` stands for: any of 64 bits but 0. Clients bound a
 * range of names by the least.
 */
export function numericIdOf(id: string): bigint | undefined {
  const digits = numericPattern.exec(id)?.[1];
  if (digits === undefined) return undefined;
  const number = BigInt(digits);
  return BigInt.asIntN(64, number) === number ? number : undefined;
}
