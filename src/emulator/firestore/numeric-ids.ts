const numericPattern = /^__id(-?[1-9]\d{0,18})__$/;

/**
 * Parses a numeric document id such as `__id7__`: any signed 64-bit integer except 0. Clients use
 * the smallest such id as a bound for name ranges.
 */
export function numericIdOf(id: string): bigint | undefined {
  const digits = numericPattern.exec(id)?.[1];
  if (digits === undefined) return undefined;
  const number = BigInt(digits);
  return BigInt.asIntN(64, number) === number ? number : undefined;
}
