import { expect, test } from 'vitest';
import { retryDelayOf } from '../../../functions/decide-sink.ts';

const nowMs = Date.parse('2026-11-06T08:00:00Z');
const delayOf = (value: string, more = {}, attempt = 1) =>
  retryDelayOf(new Headers({ 'retry-after': value, ...more }), attempt, nowMs);

test.each([
  ['120', 120_000],
  ['0120', 120_000],
  ['2.5', 2_500],
  ['120, 60', 120_000],
  ['Fri, 06 Nov 2026 08:02:00 GMT', 120_000],
  ['Friday, 06-Nov-26 08:02:00 GMT', 120_000],
  ['Fri Nov  6 08:02:00 2026', 120_000],
  ['Fri, 6 Nov 2026 08:02:00 UTC', 120_000],
  ['Fri, 06 Nov 2026 09:02:00 +0100', 120_000],
  ['Fri, 06 Nov 2026 08:02:00 GMT, Fri, 06 Nov 2026 08:09:00 GMT', 120_000],
  ['2026-11-06T08:02:00.000Z', 120_000],
  ['86400', 3_600_000],
  ['9'.repeat(400), 3_600_000],
  ['Sat, 06 Nov 2027 08:00:00 GMT', 3_600_000],
])('Retry-After: %s is a delay of %d ms', (value, expected) => {
  expect(delayOf(value)).toBe(expected);
});

test.each([
  '',
  '0',
  '-5',
  '1e3',
  '0x10',
  '120s',
  'Infinity',
  'in 2040',
  'Fri, 06 Nov 2026 07:59:00 GMT',
  'Fri, 06 Nov 2026 25:61:00 GMT',
  'Fri, 06 Nov 2026 08:02:00 CET',
])('Retry-After: %j leaves the ordinary back-off', (value) => {
  expect(delayOf(value, {}, 5)).toBeUndefined();
});

test('a date counts from the Date of the response, if that is valid', () => {
  const value = 'Fri, 06 Nov 2026 08:30:00 GMT';
  expect([
    delayOf(value, { date: 'Fri, 06 Nov 2026 08:29:00 GMT' }),
    delayOf(value, { date: 'now' }),
  ]).toEqual([60_000, 1_800_000]);
});
