import { describe, expect, test } from 'vitest';
import { calendar } from '../../../src/shared/backends/calendar.ts';
import type { Schedule } from '../../../src/shared/delay/client.ts';
import { ledgerKeyOf } from '../../../src/shared/delay/ledger.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

/** The error of a call, which must then have stored nothing; `undefined` if the call succeeds. */
async function refusalOf(times: object): Promise<string | undefined> {
  const { delays } = setUpDelay({}, {}, { calendar });
  const refusal = await delays.schedule({ data: 'x' }, { id: 'a', ...times } as Schedule).then(
    () => undefined,
    (error: Error) => error.message,
  );
  expect((await delays.get('a')) === undefined).toBe(refusal !== undefined);
  return refusal;
}

describe('a pattern from another scheduler', () => {
  test.each([
    ['0 9 * * ? *', 'EventBridge', '0 9 * * *'],
    [' 15  12 * * ? * ', 'EventBridge', '15 12 * * *'],
    ['0 8 1 * ? *', 'EventBridge', '0 8 1 * *'],
    ['0/15 * * * ? *', 'EventBridge', '0/15 * * * *'],
    ['0 0 1 1 ? *', 'EventBridge', '0 0 1 1 *'],
    ['0 9 ? * * *', 'EventBridge', '0 9 * * *'],
    ['0 18 ? * 2-6 *', 'EventBridge', '0 18 * * MON-FRI'],
    ['0 9 ? * 1,7 *', 'EventBridge', '0 9 * * SUN,SAT'],
    ['0 0 9 ? * 2-6', 'Quartz', '0 0 9 ? * MON-FRI'],
    ['0 0 9 ? * 2-6 *', 'Quartz', '0 0 9 ? * MON-FRI'],
    ['0 0 9 ? * 1', 'Quartz', '0 0 9 ? * SUN'],
    ['0 0 9 ? * 7', 'Quartz', '0 0 9 ? * SAT'],
    ['0 0 9 ? * 2,4,FRI', 'Quartz', '0 0 9 ? * MON,WED,FRI'],
    ['0 15 10 ? * 6L', 'Quartz', '0 15 10 ? * FRIL'],
    ['0 15 10 ? * 6#3', 'Quartz', '0 15 10 ? * FRI#3'],
    ['0 0 9 ? 3 2/2', 'Quartz', '0 0 9 ? 3 MON/2'],
    ['0 0 9 ? * 1/1', 'Quartz', '0 0 9 ? * SUN/1'],
  ])("%j is refused as %s's syntax, and its fix %j is accepted", async (cron, product, fix) => {
    const refusal = await refusalOf({ cron });
    expect(refusal).toContain(`looks like ${product}'s`);
    expect(refusal).toContain(`"${fix}"`);
    expect(await refusalOf({ cron: fix })).toBeUndefined();
  });
});

test.each([
  ['BST', 'Asia/Dhaka'],
  ['bst', 'Asia/Dhaka'],
  ['AST', 'America/Anchorage'],
  ['ART', 'Africa/Cairo'],
  ['CST', 'America/Chicago'],
  ['ECT', 'Europe/Paris'],
  ['EST', 'America/Panama'],
  ['MST', 'America/Phoenix'],
  ['IST', 'Asia/'],
  ['JST', 'Asia/Tokyo'],
  ['NST', 'Pacific/Auckland'],
  ['PST', 'America/Los_Angeles'],
  ['SST', 'Pacific/Guadalcanal'],
])('the abbreviation %s is refused, because it would be read as %s', async (timeZone, zone) => {
  expect(await refusalOf({ cron: '0 9 * * *', timeZone })).toContain(
    `"${timeZone}" is an abbreviation, which would be read as ${zone}`,
  );
});

test.each([
  ...['* * * * *', '0 9 * * *', '*/5 * * * *', '0 9 * * 1-5', '0 9 * * 0', '0 9 * * 7'],
  ...['0 9 * * 6,7', '0 9 1,15 * 3', '0 0 L * *', '0 9 15W * *', '0 9 * * 5#2', '0 9 * * 5L'],
  ...['30 2 * JAN-MAR MON-FRI', '7/30 * * * *', '0 9 ? * 1-5', '0 9 15 * ?', '0 9 * ? *'],
  ...['@daily', '@weekly', '@hourly', '@yearly'],
  ...['* * * * * *', '*/2 * * * * *', '0 9 * * * *', '0 0 9 * * 1-5', '30 0 9 1 * 7'],
  // Quartz either reads these patterns in the same way, or rejects them.
  ...['0 0 12 * * ?', '0 0/5 14 * * ?', '0 15 10 ? * *', '0 15 10 * * ? *', '0 0 9 1/1 * ? *'],
  ...['0 15 10 L * ?', '0 0 9 ? * MON-FRI', '0 0 9 ? * mon-fri *', '0 0 9 ? * FRI#3'],
  ...['0 0 9 ? * */2', '0 0 9 ? * MON/2', '0 0 9 ? * 1-7', '0 0 9 ? * 1,2,3,4,5,6,7'],
  ...['0 0 9 ? * 0', '0 0 9 ? * 0-4', '0 0 9 * * 2 *', '0 0 ? * * MON'],
])('the pattern %j is accepted', async (cron) => {
  expect(await refusalOf({ cron })).toBeUndefined();
});

test.each([
  ...['UTC', 'utc', 'Etc/UTC', 'Etc/GMT+2', 'Europe/London', 'America/Argentina/Buenos_Aires'],
  ...['Asia/Kolkata', 'Asia/Calcutta', 'Europe/Kiev', 'US/Eastern', 'Australia/ACT', 'Japan'],
  ...['GB', 'NZ', 'W-SU', 'Cuba', 'Eire', 'Iran', 'Zulu', 'GMT0', 'EST5EDT', 'PST8PDT', '+02:00'],
  ...['CET', 'EET', 'GMT', 'HST', 'MET', 'PRC', 'ROC', 'ROK', 'UCT', 'WET'],
])('the zone %s is accepted', async (timeZone) => {
  expect(await refusalOf({ cron: '0 9 * * *', timeZone })).toBeUndefined();
});

test.each([
  [{ everyMs: 60_000, cron: '0 9 * * ? *' }, 'cron does not work with everyMs'],
  [{ everyMs: 60_000, timeZone: 'BST' }, 'timeZone does not work with everyMs'],
  [{ everyMs: 60_000, inMs: 5 }, 'inMs does not work with everyMs'],
  [{ cron: '0 9 * * *', at: '2027-01-01T00:00Z' }, 'at does not work with cron'],
  [{ inMs: 5, at: '2027-01-01T00:00Z' }, 'at does not work with inMs'],
  [{ at: '2027-01-01T00:00Z', timeZone: 'Asia/Tokyo' }, 'timeZone does not work with at'],
  [{ inMs: Date.UTC(2026, 0, 2) }, 'inMs is over 30 years'],
])('the options %j are refused: %s', async (times, text) => {
  expect(await refusalOf(times)).toContain(text);
});

test.each([
  { everyMs: 60_000, at: '2027-01-01T00:00Z' },
  { inMs: 5, timeZone: undefined },
])('the options %j are accepted', async (times) => {
  expect(await refusalOf(times)).toBeUndefined();
});

test('a stored schedule that a call would refuse still recurs, and can be rescheduled', async () => {
  const { delays, ledger, release, task, topics, system } = setUpDelay(
    {},
    { calendar },
    { calendar },
  );
  await delays.schedule({ data: 'x' }, { id: 'a', cron: '0 9 * * *' });
  const stored = await ledger.get(ledgerKeyOf('a'));
  if (!stored) throw new Error('the schedule is not stored');
  const recurrence = { cron: '0 0 9 ? * 2-6', timeZone: 'BST' };
  await ledger.put(ledgerKeyOf('a'), { ...stored.record, recurrence }, stored.version, 'forever');
  await delays.reschedule('a', system.clock.nowMs());
  await release(task(0));
  expect(topics).toHaveLength(1);
  const dueAtMs = Date.parse('2026-01-01T03:00:00Z');
  expect(await delays.get('a')).toMatchObject({ state: 'pending', recurrence, dueAtMs });
});
