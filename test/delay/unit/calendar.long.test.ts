import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { calendar } from '../../../src/shared/backends/calendar.ts';

/** The next `count` occurrences of a cron pattern after an instant, as UTC timestamps. */
function occurrences(cron: string, timeZone: string, after: string, count: number): string[] {
  const found: string[] = [];
  let afterMs = Date.parse(after);
  while (found.length < count) {
    const nextMs = calendar.next({ cron, timeZone }, afterMs, 0);
    if (nextMs === undefined) break;
    found.push(new Date(nextMs).toISOString().replace('.000Z', 'Z'));
    afterMs = nextMs;
  }
  return found;
}

// This search is slow, so it is not repeated for each machine below.
test('a fifth Monday on the first day of a month never occurs', () => {
  expect(occurrences('0 0 1 * +MON#5', 'UTC', '2026-01-01T00:00:00Z', 1)).toEqual([]);
});

const machines: [zone: string, now: string, hourOf1970: number][] = [
  ['UTC', '2026-01-01T00:00:00Z', 0],
  ['Pacific/Auckland', '1999-12-31T23:59:59Z', 12],
  ['America/Los_Angeles', '2100-07-01T00:00:00Z', 16],
];

describe.each(machines)(
  'a cron pattern, with the system time zone %s and the time %s',
  (zone, now, hourOf1970) => {
    beforeEach(() => {
      vi.stubEnv('TZ', zone);
      vi.useFakeTimers({ toFake: ['Date'], now: Date.parse(now) });
    });
    afterEach(() => {
      vi.useRealTimers();
      vi.unstubAllEnvs();
    });

    test('the fake time zone and clock are in effect', () => {
      expect([Date.now(), new Date(0).getHours()]).toEqual([Date.parse(now), hourOf1970]);
    });

    test.each<[what: string, cron: string, timeZone: string, after: string, next: string[]]>([
      [
        'each minute',
        '* * * * *',
        'UTC',
        '2026-01-01T00:00:00Z',
        ['2026-01-01T00:01:00Z', '2026-01-01T00:02:00Z'],
      ],
      [
        'six fields',
        '*/20 * * * * *',
        'UTC',
        '2026-01-01T00:00:30Z',
        ['2026-01-01T00:00:40Z', '2026-01-01T00:01:00Z'],
      ],
      ['spaces around', ' 0  9 *\t* * ', 'UTC', '2026-01-01T00:00:00Z', ['2026-01-01T09:00:00Z']],
      [
        'not at the instant itself',
        '0 9 * * *',
        'UTC',
        '2026-01-01T09:00:00Z',
        ['2026-01-02T09:00:00Z'],
      ],
      [
        'a millisecond before',
        '0 9 * * *',
        'UTC',
        '2026-01-01T08:59:59.999Z',
        ['2026-01-01T09:00:00Z'],
      ],
      [
        'a millisecond after',
        '0 9 * * *',
        'UTC',
        '2026-01-01T09:00:00.001Z',
        ['2026-01-02T09:00:00Z'],
      ],
      [
        'a second, between seconds',
        '* * * * * *',
        'UTC',
        '2026-01-01T09:00:00.999Z',
        ['2026-01-01T09:00:01Z'],
      ],
      ['before 1970', '0 9 * * *', 'UTC', '1969-07-20T20:17:00Z', ['1969-07-21T09:00:00Z']],
      [
        'working hours',
        '30 9 * * MON-FRI',
        'Europe/Berlin',
        '2026-01-02T08:30:00Z',
        ['2026-01-05T08:30:00Z', '2026-01-06T08:30:00Z'],
      ],
      ['sunday by 7', '0 0 * * 7', 'UTC', '2026-01-01T00:00:00Z', ['2026-01-04T00:00:00Z']],
      ['sunday by 0', '0 0 * * 0', 'UTC', '2026-01-01T00:00:00Z', ['2026-01-04T00:00:00Z']],
      [
        'a day or a weekday',
        '0 0 3 * 0',
        'UTC',
        '2026-01-01T00:00:00Z',
        ['2026-01-03T00:00:00Z', '2026-01-04T00:00:00Z'],
      ],
      [
        'a day and a weekday',
        '0 0 13 * +FRI',
        'UTC',
        '2026-01-01T00:00:00Z',
        ['2026-02-13T00:00:00Z', '2026-03-13T00:00:00Z'],
      ],
      [
        'a half-hour UTC offset',
        '0 9 * * *',
        'Asia/Kolkata',
        '2026-01-01T00:00:00Z',
        ['2026-01-01T03:30:00Z'],
      ],
      [
        'the 31st',
        '0 0 31 * *',
        'UTC',
        '2026-01-31T00:00:00Z',
        ['2026-03-31T00:00:00Z', '2026-05-31T00:00:00Z', '2026-07-31T00:00:00Z'],
      ],
      [
        'the last day',
        '0 0 L * *',
        'UTC',
        '2026-01-31T00:00:00Z',
        ['2026-02-28T00:00:00Z', '2026-03-31T00:00:00Z', '2026-04-30T00:00:00Z'],
      ],
      [
        'the last day of a leap year',
        '0 0 L 2 *',
        'UTC',
        '2028-01-01T00:00:00Z',
        ['2028-02-29T00:00:00Z', '2029-02-28T00:00:00Z'],
      ],
      [
        'month end in a zone',
        '59 23 31 12 *',
        'Pacific/Auckland',
        '2026-01-01T00:00:00Z',
        ['2026-12-31T10:59:00Z'],
      ],
      [
        'the second tuesday',
        '0 0 * * TUE#2',
        'UTC',
        '2026-01-01T00:00:00Z',
        ['2026-01-13T00:00:00Z', '2026-02-10T00:00:00Z'],
      ],
      [
        'the last friday',
        '0 0 * * 5L',
        'UTC',
        '2026-01-01T00:00:00Z',
        ['2026-01-30T00:00:00Z', '2026-02-27T00:00:00Z'],
      ],
      [
        'the working day before',
        '0 0 15W * *',
        'UTC',
        '2026-08-01T00:00:00Z',
        ['2026-08-14T00:00:00Z'],
      ],
      [
        'the working day after',
        '0 0 15W * *',
        'UTC',
        '2026-11-01T00:00:00Z',
        ['2026-11-16T00:00:00Z'],
      ],
      [
        'a leap day',
        '0 0 29 2 *',
        'UTC',
        '2026-01-01T00:00:00Z',
        ['2028-02-29T00:00:00Z', '2032-02-29T00:00:00Z'],
      ],
      [
        'a leap day over 2100',
        '0 0 29 2 *',
        'UTC',
        '2096-02-29T00:00:00Z',
        ['2104-02-29T00:00:00Z'],
      ],
      [
        'a leap day in a zone',
        '0 0 29 2 *',
        'Europe/Berlin',
        '2026-01-01T00:00:00Z',
        ['2028-02-28T23:00:00Z'],
      ],
      ['until 9999', '0 * * * *', 'UTC', '9999-12-31T22:00:00Z', ['9999-12-31T23:00:00Z', 'none']],
      [
        'a step that stops before its end',
        '5-60/50 * * * *',
        'UTC',
        '2026-01-01T00:10:00Z',
        ['2026-01-01T00:55:00Z', '2026-01-01T01:05:00Z'],
      ],
      [
        'such a step from a name',
        '0 0 1 FEB-13/6 *',
        'UTC',
        '2026-03-01T00:00:00Z',
        ['2026-08-01T00:00:00Z', '2027-02-01T00:00:00Z'],
      ],
      [
        'Sunday to Sunday',
        '0 9 * * SUN-SUN',
        'UTC',
        '2026-01-01T00:00:00Z',
        ['2026-01-01T09:00:00Z'],
      ],
      [
        'a list of days with *',
        '0 9 *,5 * MON',
        'UTC',
        '2026-01-01T00:00:00Z',
        ['2026-01-01T09:00:00Z'],
      ],
      [
        'a list of weekdays with *',
        '0 9 15 * *,MON',
        'UTC',
        '2026-01-01T00:00:00Z',
        ['2026-01-01T09:00:00Z'],
      ],
      [
        'the days * and L',
        '0 9 *,L * MON',
        'UTC',
        '2026-01-01T00:00:00Z',
        ['2026-01-05T09:00:00Z'],
      ],
      [
        'the days L and *',
        '0 9 L,* * MON',
        'UTC',
        '2026-01-01T00:00:00Z',
        ['2026-01-05T09:00:00Z'],
      ],
      ['30 February', '0 0 30 2 *', 'Europe/Berlin', '2026-01-01T00:00:00Z', ['none']],
      [
        '30 February by the second',
        '* * * 30 2 *',
        'Europe/Berlin',
        '2026-01-01T00:00:00Z',
        ['none'],
      ],
      ['31st of short months', '0 0 31 2,4,6,9,11 *', 'UTC', '2026-01-01T00:00:00Z', ['none']],
    ])('%s: %s in %s after %s', (_, cron, timeZone, after, next) => {
      const ends = next.at(-1) === 'none';
      expect(occurrences(cron, timeZone, after, next.length)).toEqual(
        ends ? next.slice(0, -1) : next,
      );
    });

    /**
     * Berlin skips the hour from 2:00 to 3:00 on 29 March 2026 (1:00 UTC), and repeats that hour on
     * 25 October (1:00 UTC).
     */
    test.each<[what: string, cron: string, after: string, next: string[]]>([
      [
        'daily, skipped hour: runs after the jump',
        '30 2 * * *',
        '2026-03-27T12:00:00Z',
        ['2026-03-28T01:30:00Z', '2026-03-29T01:00:00Z', '2026-03-30T00:30:00Z'],
      ],
      [
        'daily, repeated hour: runs once',
        '30 2 * * *',
        '2026-10-23T12:00:00Z',
        ['2026-10-24T00:30:00Z', '2026-10-25T00:30:00Z', '2026-10-26T01:30:00Z'],
      ],
      [
        'daily, from within the repeated hour',
        '30 2 * * *',
        '2026-10-25T00:30:00.001Z',
        ['2026-10-26T01:30:00Z'],
      ],
      [
        'twice a day, skipped hour',
        '30 2,14 * * *',
        '2026-03-28T12:00:00Z',
        ['2026-03-28T13:30:00Z', '2026-03-29T01:00:00Z', '2026-03-29T12:30:00Z'],
      ],
      [
        'twice a day, repeated hour',
        '30 2,14 * * *',
        '2026-10-24T13:00:00Z',
        ['2026-10-25T00:30:00Z', '2026-10-25T13:30:00Z'],
      ],
      [
        'a range of hours, skipped hour',
        '0 1-3 * * *',
        '2026-03-28T12:00:00Z',
        ['2026-03-29T00:00:00Z', '2026-03-29T01:00:00Z', '2026-03-29T23:00:00Z'],
      ],
      [
        'every half hour, skipped hour',
        '*/30 * * * *',
        '2026-03-29T00:00:00Z',
        ['2026-03-29T00:30:00Z', '2026-03-29T01:00:00Z', '2026-03-29T01:30:00Z'],
      ],
      [
        'every half hour, repeated hour',
        '*/30 * * * *',
        '2026-10-25T00:00:00Z',
        [
          '2026-10-25T00:30:00Z',
          '2026-10-25T01:00:00Z',
          '2026-10-25T01:30:00Z',
          '2026-10-25T02:00:00Z',
        ],
      ],
      [
        'every minute of the skipped hour',
        '* 2 * * *',
        '2026-03-28T01:59:00Z',
        ['2026-03-30T00:00:00Z'],
      ],
    ])('daylight saving time: %s: %s after %s', (_, cron, after, next) => {
      expect(occurrences(cron, 'Europe/Berlin', after, next.length)).toEqual(next);
    });
  },
);

describe('an interval', () => {
  const day = 86_400_000;
  test.each<[everyMs: number, anchorMs: number, afterMs: number, next: number]>([
    [1_000, 0, 0, 1_000],
    [1_000, 0, 999, 1_000],
    [1_000, 0, 1_000, 2_000],
    [1_000, 250, 249, 250],
    [1_000, 250, 250, 1_250],
    [1_000, 250, 1_249, 1_250],
    [1_000, 250, 1_250, 2_250],
    [1_000, 5_000, 0, 5_000],
    [1_000, 5_000, 4_999, 5_000],
    [1_001, 0, 1_000, 1_001],
    [1_001, -2_002, -500, 0],
    [7 * day, 1_767_225_600_123, 1_767_830_400_122, 1_767_830_400_123],
    [7 * day, 1_767_225_600_123, 1_767_830_400_123, 1_768_435_200_123],
    [31_622_400_000, 0, 31_622_400_000, 63_244_800_000],
    [1_000, 1, 8_640_000_000_000_000, 8_640_000_000_000_001],
  ])(
    'of %i ms starting at %i: the next occurrence after %i is %i',
    (everyMs, anchorMs, afterMs, next) => {
      expect(calendar.next({ everyMs }, afterMs, anchorMs)).toBe(next);
    },
  );

  test.each([
    0,
    999,
    -1_000,
    1_000.5,
    31_622_400_001,
    Number.NaN,
    Number.POSITIVE_INFINITY,
    '60000',
    null,
    undefined,
  ])('of %s ms is refused', (everyMs) => {
    expect(() => calendar.next({ everyMs: everyMs as number }, 0, 0)).toThrow(
      expect.objectContaining({
        code: 'MALFORMED_MESSAGE',
        message: `everyMs is ${typeof everyMs === 'string' ? `"${everyMs}"` : everyMs}; it must be a whole number from 1000 to 31622400000`,
      }),
    );
  });
});

describe('cron validation', () => {
  const refused = (cron: unknown, timeZone: unknown, message: string) =>
    expect(() =>
      calendar.next({ cron: cron as string, timeZone: timeZone as string }, 0, 0),
    ).toThrow(expect.objectContaining({ code: 'MALFORMED_MESSAGE', message }));

  test.each([
    ['', '"" has 0 fields'],
    ['* * * *', '"* * * *" has 4 fields'],
    ['* * * * * * 2030', '"* * * * * * 2030" has 7 fields'],
    ['@reboot', '"@reboot" has 1 fields'],
    [undefined, 'undefined is not a string'],
    [5, '5 is not a string'],
  ])('rejects a pattern without five or six fields: %s', (cron, told) => {
    refused(cron, 'UTC', `the cron pattern ${told}; it must have 5 or 6`);
  });

  test.each([
    '60 * * * *',
    '-1 * * * *',
    '60 * * * * *',
    '* 24 * * *',
    '* * 0 * *',
    '* * 32 * *',
    '* * * 0 *',
    '* * * 13 *',
    '* * * * 8',
    '*/0 * * * *',
    '60/15 * * * *',
    '0-60/15 * * * *',
    '0 9 1,LW * *',
    '9-5 * * * *',
    '1.5 * * * *',
    'a * * * *',
    '* * * FOO *',
    '* * * * MON#6',
    '1 Jan 2026 10:00 UTC',
  ])('rejects the pattern %s', (cron) => {
    const fields =
      'minute 0-59, hour 0-23, day 1-31, month 1-12 or JAN-DEC and weekday 0-7 or SUN-SAT';
    const message = `the cron pattern "${cron}" cannot be read; its fields are ${fields}, with seconds 0-59 in front of them if there are six`;
    refused(cron, 'UTC', message);
  });

  test.each([
    ['Mars/Base', '"Mars/Base"'],
    ['', '""'],
    ['CEST', '"CEST"'],
    [undefined, 'undefined'],
    [60, '60'],
  ])('rejects the time zone %s', (timeZone, told) => {
    refused(
      '0 0 * * *',
      timeZone,
      `the time zone is ${told}; it must be an IANA name such as Europe/Berlin`,
    );
  });

  test('accepts the highest and lowest field values', () => {
    expect(occurrences('59 59 23 31 12 *', 'UTC', '2026-01-01T00:00:00Z', 1)).toEqual([
      '2026-12-31T23:59:59Z',
    ]);
    expect(occurrences('0 0 1 1 *', 'UTC', '2026-01-01T00:00:00Z', 1)).toEqual([
      '2027-01-01T00:00:00Z',
    ]);
  });
});

test.each([
  ['0/20 * * * *', '2026-01-01T00:20:00Z'],
  ['45,7/30 * * * *', '2026-01-01T00:07:00Z'],
  ['0 0 1 FEB/3 *', '2026-02-01T00:00:00Z'],
  ['0 0 * * MON/2', '2026-01-02T00:00:00Z'],
  ['0 0 5/6 * * ? *', '2026-01-01T05:00:00Z'],
  ['10-50/25 * * * *', '2026-01-01T00:10:00Z'],
  ['09 07 * * 2-4', '2026-01-01T07:09:00Z'],
  ['0 4 * * sun,mon', '2026-01-04T04:00:00Z'],
  ['0 4 * * SAT-SUN', '2026-01-03T04:00:00Z'],
  ['0 4 * * *\n', '2026-01-01T04:00:00Z'],
  ['0 30 4 20 * ?', '2026-01-20T04:30:00Z'],
  ['0 30 4 L * ?', '2026-01-31T04:30:00Z'],
  ['0 15,45 4 ? 3 WED', '2026-03-04T04:15:00Z'],
  ['0 30 4 ? * FRI#3', '2026-01-16T04:30:00Z'],
  ['@Daily', '2026-01-02T00:00:00Z'],
  ['@weekly', '2026-01-04T00:00:00Z'],
])('the spelling %j of other schedulers is accepted', (cron, next) => {
  expect(occurrences(cron, 'UTC', '2026-01-01T00:00:30Z', 1)).toEqual([next]);
});
