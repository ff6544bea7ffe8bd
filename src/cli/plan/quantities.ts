/** Parsers for quantities as people type them. Each parser returns NaN for invalid text. */

export const dayMs = 86_400_000;
/** Google's monthly prices assume 730 hours. */
export const monthMs = 730 * 3_600_000;

type Units = readonly (readonly [spellings: RegExp, size: number])[];

const times: Units = [
  [/^(ms|msecs?|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, 1_000],
  // Lower case only, because a capital M may mean a month.
  [/^m$/, 60_000],
  [/^(mins?|minutes?)$/i, 60_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(d|days?)$/i, dayMs],
  [/^(w|weeks?)$/i, 7 * dayMs],
  [/^(mo|months?)$/i, monthMs],
  [/^(y|years?)$/i, 12 * monthMs],
];
const multiples: Units = [
  [/^$/, 1],
  [/^(k|thousand)$/i, 1e3],
  [/^(m|mio|million)$/i, 1e6],
  [/^(b|bn|billion)$/i, 1e9],
];
const sizes: Units = [
  [/^(b|bytes?)?$/i, 1],
  [/^(kb?|kilobytes?)$/i, 1e3],
  [/^kib?$/i, 2 ** 10],
  [/^(mb?|megabytes?)$/i, 1e6],
  [/^mib?$/i, 2 ** 20],
];

const sizeOf = (unit: string, units: Units): number =>
  units.find(([spellings]) => spellings.test(unit))?.[1] ?? Number.NaN;

/** Parses a number with a decimal point or a decimal comma. */
export const decimalOf = (text: string): number =>
  /^(\d+|\d*[.,]\d+)(e[+-]?\d+)?$/i.test(text) ? Number(text.replace(',', '.')) : Number.NaN;

/** `1.500` is 1500 in much of the world, and 1.5 in the rest. */
export const isAmbiguous = (text: string): boolean => /^\s*[1-9]\d{0,2}\.\d{3}(?![\d.])/.test(text);

function numberOf(text: string): number {
  if (/^[1-9]\d{0,2}(\.\d{3}){2,}$/.test(text)) return Number(text.replaceAll('.', ''));
  return decimalOf(
    /^[1-9]\d{0,2}([,_'’\s]\d{3})+(\.\d+)?$/.test(text) ? text.replace(/[^\d.]/g, '') : text,
  );
}

function withUnit(text: string, units: Units): number {
  const [, number = '', unit = ''] = /^(.*\d)\s*(\D*)$/.exec(text.trim()) ?? [];
  return numberOf(number) * sizeOf(unit, units);
}

export const countOf = (text: string): number => withUnit(text, multiples);
export const bytesOf = (text: string): number => Math.ceil(withUnit(text, sizes));

/** Parses a duration such as `90s`, `2 days` or `1h30m`. The unit is required. */
export const millisecondsOf = (text: string): number =>
  text.split(/(?<=[a-z])\s*(?=\d)/i).reduce((sum, part) => sum + withUnit(part, times), 0);

/** Parses a rate such as `50`, `50 msg/s`, `50rps`, `2M/day`, `600 per minute` or `100/5min`. */
export function perSecondOf(text: string): number {
  const [amount = '', time = 's', ...more] = text
    .trim()
    .replace(/[mqrt]ps$/i, '/s')
    .split(/\s*\/\s*|\s+(?:per|an?)\s+/i);
  if (more.length > 0) return Number.NaN;
  return (
    (countOf(amount.replace(/(msgs?|messages?|events?)$/i, '')) * 1_000) /
    millisecondsOf(/^\d/.test(time) ? time : `1${time}`)
  );
}

/**
 * Parses a share such as `5%` or `0.05`. A bare `1` is rejected, because it may mean 1% or 100%.
 */
export function shareOf(text: string): number {
  if (text.includes('%')) return withUnit(text, [[/^%$/, 1]]) / 100;
  const share = decimalOf(text.trim());
  return share < 1 ? share : Number.NaN;
}
