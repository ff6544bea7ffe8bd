import { durationMsOf } from '../../operator/typed-time.ts';

/** Parsers for a plain number with a unit. Each parser returns NaN for invalid text. */

export const dayMs = 86_400_000;
/** Google's monthly prices assume 730 hours. */
export const monthMs = 730 * 3_600_000;

type Units = readonly (readonly [spellings: RegExp, size: number])[];

/** The periods of a rate that are not durations, because their length varies. */
const calendarPeriods: Units = [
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

/** `1,500` and `1.500` are each 1500 in one part of the world, and 1.5 in another. */
export const hasSeparator = (text: string): boolean =>
  /,|\d[_'’\s]\d|^\s*[1-9]\d{0,2}\.\d{3}(?!\d)/.test(text);

function withUnit(text: string, units: Units): number {
  const [, number, unit = ''] = /^((?:\d*\.)?\d+(?:e[+-]?\d+)?)\s*(\D*)$/i.exec(text.trim()) ?? [];
  return Number(number) * (units.find(([spellings]) => spellings.test(unit))?.[1] ?? Number.NaN);
}

export const countOf = (text: string): number => withUnit(text, multiples);
export const bytesOf = (text: string): number => Math.ceil(withUnit(text, sizes));

/** Parses a rate such as `50`, `600/min` or `2M/day`. */
export function perSecondOf(text: string): number {
  const [, amount = text, unit = 's'] = /^(.*)\/(\D+)$/.exec(text) ?? [];
  return (
    (countOf(amount) * 1_000) / (durationMsOf(`1${unit}`) || withUnit(`1${unit}`, calendarPeriods))
  );
}

/**
 * Parses a share such as `5%` or `0.05`. A bare `1` is rejected, because it may mean 1% or 100%.
 */
export function shareOf(text: string): number {
  const number = withUnit(text, [[/^%?$/, 1]]);
  if (text.includes('%')) return number / 100;
  return number < 1 ? number : Number.NaN;
}
