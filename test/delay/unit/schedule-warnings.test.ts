import { describe, expect, test, vi } from 'vitest';
import { calendar } from '../../../src/shared/backends/calendar.ts';
import type { Schedule } from '../../../src/shared/delay/client.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

/** The time is 0:00 UTC on Thursday, 1 January 2026. */
function setUp() {
  const warn = vi.fn();
  const { delays } = setUpDelay({}, {}, { calendar, log: { ...silentLog, warn } });
  return {
    warn,
    warnings: (): string[] => warn.mock.calls.map(([, text]) => text),
    schedule: (times: object) => delays.schedule({ data: 'x' }, { id: 'a', ...times } as Schedule),
  };
}

async function warningsOf(times: object): Promise<string[]> {
  const { schedule, warnings } = setUp();
  await schedule(times);
  return warnings();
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
  ])("%j warns of %s's syntax, and its fix %j is silent", async (cron, product, fix) => {
    const warnings = await warningsOf({ cron });
    expect(warnings).toEqual([expect.stringContaining(`looks like ${product}'s`)]);
    expect(warnings[0]).toContain(`"${fix}"`);
    expect(await warningsOf({ cron: fix })).toEqual([]);
  });

  test('keeps its times, and the warning has the id and the next two occurrences', async () => {
    const { schedule, warn } = setUp();
    const { dueAtMs } = await schedule({ cron: '0 9 * * ? *' });
    expect(dueAtMs).toBe(Date.parse('2026-01-01T00:09:00Z'));
    expect(warn.mock.calls).toEqual([
      [
        { delayId: 'a' },
        expect.stringMatching(
          /runs on Thu 2026-01-01 00:09:00 GMT\S*, then on Thu 2026-01-01 01:09:00 GMT\S*$/,
        ),
      ],
    ]);
  });

  test("shows the weekdays of the schedule's zone", async () => {
    const [warning] = await warningsOf({ cron: '0 0 8 ? * 2', timeZone: 'Asia/Tokyo' });
    expect(warning).toContain('Tue 2026-01-06 08:00:00 GMT+09:00, then on Tue 2026-01-13');
  });
});

test.each([
  ['BST', 'Asia/Dhaka'],
  ['bst', 'Asia/Dhaka'],
  ['AST', 'America/Anchorage'],
  ['ART', 'Africa/Cairo'],
  ['CST', 'America/Chicago'],
  ['ECT', 'Europe/Paris'],
  ['IST', 'Asia/'],
  ['JST', 'Asia/Tokyo'],
  ['NST', 'Pacific/Auckland'],
  ['PST', 'America/Los_Angeles'],
  ['SST', 'Pacific/Guadalcanal'],
])('the abbreviation %s warns that it is read as %s', async (timeZone, zone) => {
  expect(await warningsOf({ cron: '0 9 * * *', timeZone })).toEqual([
    expect.stringContaining(`"${timeZone}" is an abbreviation, and is read as ${zone}`),
  ]);
});

test.each([
  ...['* * * * *', '0 9 * * *', '*/5 * * * *', '0 9 * * 1-5', '0 9 * * 0', '0 9 * * 7'],
  ...['0 9 * * 6,7', '0 9 1,15 * 3', '0 0 L * *', '0 9 15W * *', '0 9 * * 5#2', '0 9 * * 5L'],
  ...['30 2 * JAN-MAR MON-FRI', '7/30 * * * *', '0 9 ? * 1-5', '0 9 15 * ?', '0 9 * ? *'],
  ...['@daily', '@weekly', '@hourly', '@yearly'],
  ...['* * * * * *', '*/2 * * * * *', '0 9 * * * *', '0 0 9 * * 1-5', '30 0 9 1 * 7'],
  // No warning is needed for these patterns: the Quartz scheduler either reads them in the same
  // way, or rejects them.
  ...['0 0 12 * * ?', '0 0/5 14 * * ?', '0 15 10 ? * *', '0 15 10 * * ? *', '0 0 9 1/1 * ? *'],
  ...['0 15 10 L * ?', '0 0 9 ? * MON-FRI', '0 0 9 ? * mon-fri *', '0 0 9 ? * FRI#3'],
  ...['0 0 9 ? * */2', '0 0 9 ? * MON/2', '0 0 9 ? * 1-7', '0 0 9 ? * 1,2,3,4,5,6,7'],
  ...['0 0 9 ? * 0', '0 0 9 ? * 0-4', '0 0 9 * * 2 *', '0 0 ? * * MON'],
])('the pattern %j is silent', async (cron) => {
  expect(await warningsOf({ cron })).toEqual([]);
});

test.each([
  ...['UTC', 'utc', 'Etc/UTC', 'Etc/GMT+2', 'Europe/London', 'America/Argentina/Buenos_Aires'],
  ...['Asia/Kolkata', 'Asia/Calcutta', 'Europe/Kiev', 'US/Eastern', 'Australia/ACT', 'Japan'],
  ...['GB', 'NZ', 'W-SU', 'Cuba', 'Eire', 'Iran', 'Zulu', 'GMT0', 'EST5EDT', 'PST8PDT', '+02:00'],
  ...['CET', 'EET', 'EST', 'GMT', 'HST', 'MET', 'MST', 'PRC', 'ROC', 'ROK', 'UCT', 'WET'],
])('the zone %s is silent', async (timeZone) => {
  expect(await warningsOf({ cron: '0 9 * * *', timeZone })).toEqual([]);
});

test('a pattern and a zone each warn once, and twenty warnings are the limit', async () => {
  const { schedule, warnings } = setUp();
  for (const id of ['a', 'b']) await schedule({ id, cron: '0 9 * * ? *', timeZone: 'BST' });
  await schedule({ cron: '0 10 * * *', timeZone: 'BST' });
  expect(warnings()).toHaveLength(2);
  for (let minute = 0; minute < 30; minute += 1) await schedule({ cron: `0 ${minute} 9 ? * 2` });
  expect(warnings()).toHaveLength(20);
});

test.each([
  [{ everyMs: 60_000, cron: '0 9 * * ? *' }, ['cron has no effect with everyMs']],
  [{ everyMs: 60_000, timeZone: 'BST' }, ['timeZone has no effect with everyMs']],
  [{ everyMs: 60_000, inMs: 5 }, ['inMs has no effect with everyMs']],
  [{ cron: '0 9 * * *', at: '2027-01-01T00:00Z' }, ['at has no effect with cron']],
  [{ inMs: 5, at: '2027-01-01T00:00Z' }, ['at has no effect with inMs']],
  [{ at: '2027-01-01T00:00Z', timeZone: 'Asia/Tokyo' }, ['timeZone has no effect with at']],
  [{ everyMs: 60_000, at: '2027-01-01T00:00Z' }, []],
  [{ inMs: 5, timeZone: undefined }, []],
])('the options %j warn %j', async (times, texts) => {
  expect(await warningsOf(times)).toEqual(texts.map((text) => expect.stringContaining(text)));
});
