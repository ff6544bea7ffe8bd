import { expect, test } from 'vitest';
import { dueOfText, durationMsOf } from '../../../src/operator/typed-time.ts';
import { dueTimestampOf } from '../../../src/shared/core/due.ts';

const [minuteMs, hourMs] = [60_000, 3_600_000];

test.for([
  ['2 hours', 2 * hourMs],
  ['45 minutes', 45 * minuteMs],
  ['1h30m', 90 * minuteMs],
  ['1.5h', 90 * minuteMs],
  ['2H', 2 * hourMs],
  ['1w', 168 * hourMs],
  ['7 min', 7 * minuteMs],
  ['250 MS', 250],
  ['+1 d', 24 * hourMs],
] as const)('the duration %s is %i ms', ([text, ms]) => expect(durationMsOf(text)).toBe(ms));

test.for(['', '5', '1h30', '2 hours x', '1 mo', '1M', '1y', '1,5h', '1 500ms', '-5m', '1h-2h'])(
  'the duration "%s" is refused',
  (text) => {
    expect(durationMsOf(text)).toBeNaN();
    expect(() => dueOfText('--at', text)).toThrow(/^--at is ".*"; it must be now, a duration/);
  },
);

const nowMs = Date.parse('2027-01-06T12:00Z');

test.for([
  ['Now', '2027-01-06T12:00Z'],
  ['7 min ago', '2027-01-06T12:00Z'],
  ['in 2 h', '2027-01-06T14:00Z'],
  ['PT2H', '2027-01-06T14:00Z'],
  ['1.1s', '2027-01-06T12:00:01.1Z'],
  ['2027-01-07 14:30', '2027-01-07T13:30Z'],
  [' 2027-07-07 14:30:59 ', '2027-07-07T12:30:59Z'],
  ['2027-01-07 14:30:00 UTC', '2027-01-07T14:30Z'],
  ['2027-01-07 14:30:00 -05:00', '2027-01-07T19:30Z'],
  ['2027-01-07 14:30:00 +01:00 (Europe/Berlin)', '2027-01-07T13:30Z'],
  ['2027-01-07 14:30 utc', '2027-01-07T14:30Z'],
  ['2027-10-31 02:30 +01:00', '2027-10-31T01:30Z'],
] as const)('the due time "%s", typed in Berlin, is %s', ([text, expected]) =>
  expect(dueTimestampOf({ at: dueOfText('at', text, 'Europe/Berlin') }, nowMs)).toBe(
    Date.parse(expected),
  ),
);

test.for([
  ['2027-03-28 02:30', 'Europe/Berlin', 'occurs twice or never'],
  ['2027-10-31 02:30', 'Europe/Berlin', 'occurs twice or never'],
  ['2027-02-30 09:00', 'Europe/Berlin', 'or a time such as'],
  ['2027-01-17 14.30', 'Europe/Berlin', 'or a time such as'],
  ['2027-01-17', 'Europe/Berlin', 'or a time such as'],
  ['2027-01-07 14:30', undefined, 'has no time zone'],
] as const)('the due time %s in the zone %s is refused', ([text, zone, why]) =>
  expect(() => dueOfText('at', text, zone)).toThrow(why),
);
