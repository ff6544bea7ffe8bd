import { runInNewContext } from 'node:vm';
import { expect, test, vi } from 'vitest';
import { manualTime } from '../../../src/entry/emulator.ts';

const march = Date.UTC(2026, 2, 1);
const hourMs = 3_600_000;

test.each<[string, unknown, number]>([
  ['a Date', new Date(march), march],
  ['a Date of another realm', runInNewContext(`new Date(${march})`), march],
  ['an ISO time', '2026-03-01T01:00:00+01:00', march],
  ['an ISO time before 1970', '1969-12-31T23:59:59Z', -1_000],
  ['the time of a library', { valueOf: () => march }, march],
  ['zero', 0, 0],
  ['a negative fraction', -1.5, -1.5],
  ['a number beyond the range of Date', 1e16, 1e16],
])('a clock starts at %s, and advances from there', async (_, start, startMs) => {
  const time = manualTime(start as number);
  await time.advance(hourMs);
  expect(time.nowMs()).toBe(startMs + hourMs);
});

test.each([
  [Number.NaN, 'the start is NaN; it must be a finite number'],
  [Number.POSITIVE_INFINITY, 'the start is Infinity'],
  [new Date(Number.NaN), 'the start is "Invalid Date"'],
  [{ now: march }, 'the start is an object'],
  ['2026-03-01T09:00', 'the start is "2026-03-01T09:00", which has no time zone'],
  ['2026-02-30T09:00Z', 'the start is "2026-02-30T09:00Z"; it must be an RFC 3339 instant'],
  ['PT1H', 'the start is "PT1H"'],
])('the start %o is refused by name', (start, text) => {
  expect(() => manualTime(start as number)).toThrow(`manualTime: ${text}`);
});

test.each([
  ['3600000', '"3600000"'],
  [undefined, 'undefined'],
  [Number.NaN, 'NaN'],
  [new Date(march), 'a Date'],
  [1n, '1n'],
])('the step %o is refused, and the clock stays usable', async (step, shown) => {
  const time = manualTime(march);
  await expect(time.advance(step as number)).rejects.toThrow(
    `advance: the step is ${shown}; it must be a number of ms`,
  );
  await time.advance({ valueOf: () => hourMs } as number);
  expect(time.nowMs()).toBe(march + hourMs);
});

test('an infinite step runs every timer that has a time, and stops at the last one', async () => {
  const time = manualTime(march);
  const ran: number[] = [];
  for (const ms of [hourMs, 5, Number.POSITIVE_INFINITY]) time.after(ms, () => ran.push(ms));
  await time.advance(Number.POSITIVE_INFINITY);
  expect([ran, time.nowMs()]).toEqual([[5, hourMs], march + hourMs]);
});

test('a negative step is refused', async () => {
  await expect(async () => manualTime(march).advance(-1)).rejects.toThrow('never goes back');
});

test('a timer without a valid time is refused, and other timers still run', async () => {
  const time = manualTime(0);
  const run = vi.fn();
  expect(() => time.at(Number.NaN, run)).toThrow('time.at: the time is NaN');
  expect(() => time.after('5' as never, run)).toThrow('time.after: the delay is "5"');
  time.after(Number.POSITIVE_INFINITY, run);
  time.after(5, run);
  await time.advance(5);
  expect(run).toHaveBeenCalledOnce();
});

test('the largest safe step runs every timer', async () => {
  const time = manualTime(march);
  let hasRun = false;
  time.after(hourMs, () => (hasRun = true));
  await time.advance(Number.MAX_SAFE_INTEGER);
  expect(hasRun).toBe(true);
});
