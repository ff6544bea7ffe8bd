import { UsageError } from './failure.ts';

/** The value of a numeric flag, if it is given. @throws UsageError */
export function wholeNumber(
  flag: string,
  text: string | undefined,
  least: number,
  most?: number,
): number | undefined {
  if (text === undefined) return undefined;
  const value = /^(0|[1-9]\d*)$/.test(text) ? Number(text) : Number.NaN;
  if (value >= least && value <= (most ?? Number.MAX_SAFE_INTEGER)) return value;
  const range = most === undefined ? least : `${least} to ${most}`;
  throw new UsageError(`--${flag} is "${text}"; it must be a whole number from ${range}`);
}
