import { describe, expect, test } from 'vitest';
import { dueOf, dueTimestampOf, type When } from '../../../src/shared/core/due.ts';

const publishTimeMs = Date.UTC(2026, 0, 1);
const message = (attributes: Record<string, string>) => ({ attributes, publishTimeMs });
const malformed = (reason: string | RegExp = /./) =>
  expect.objectContaining({
    code: 'MALFORMED_MESSAGE',
    message: typeof reason === 'string' ? reason : expect.stringMatching(reason),
  });

/** RFC 3339 timestamps, with their values in epoch milliseconds. */
const instants: [text: string, atMs: number][] = [
  ['2026-01-01T00:00:00Z', 1_767_225_600_000],
  ['2026-01-01T00:00:01.5Z', 1_767_225_601_500],
  ['2026-01-01T02:00:00+02:00', 1_767_225_600_000],
  ['2025-12-31T18:30:00-05:30', 1_767_225_600_000],
  ['2026-01-01T00:00:00.123Z', 1_767_225_600_123],
  ['2026-01-01T00:00:00.123000Z', 1_767_225_600_123],
  ['2026-01-01T00:00:00.123001Z', 1_767_225_600_124],
  ['2026-01-01T00:00:00.999999999Z', 1_767_225_601_000],
  ['2020-10-08T15:01:23Z', 1_602_169_283_000],
  ['2020-10-08T15:01:23+02:00', 1_602_162_083_000],
  ['2024-02-29T00:00:00Z', 1_709_164_800_000],
  ['1970-01-01T00:00:00Z', 0],
  ['9999-12-31T23:59:59.999Z', 253_402_300_799_999],
  ['2026-01-01t00:00:01z', 1_767_225_601_000],
  ['2026-01-01 00:00:01.5Z', 1_767_225_601_500],
  ['2026-01-01T00:00:01,5Z', 1_767_225_601_500],
  ['2026-01-01T01:30Z', 1_767_231_000_000],
  ['2026-01-01T02:00+02:00', 1_767_225_600_000],
  ['2026-01-01T02:00:00+02', 1_767_225_600_000],
  ['2025-12-31T18:30:00-0530', 1_767_225_600_000],
  ['2026-01-01T00:00:00Z[Etc/UTC]', 1_767_225_600_000],
  ['2026-01-01T01:00+01:00[Europe/Berlin]', 1_767_225_600_000],
  ['2026-01-01 00:00:00 +0000', 1_767_225_600_000],
  ['2026-01-01 00:00:00 UTC', 1_767_225_600_000],
  ['2026-01-01 00:00:00 +0000 UTC', 1_767_225_600_000],
  ['2026-01-01 00:00:00 +0000 GMT', 1_767_225_600_000],
  ['2026-01-01 03:00:00 +0300 +03', 1_767_225_600_000],
  ['2026-01-01 01:00:00 +0100 CET m=+3600.000012001', 1_767_225_600_000],
  ['2025-12-31 19:00:00.5 -0500 EST', 1_767_225_600_500],
  ['2016-12-31T23:59:60Z', 1_483_228_800_000],
  ['2017-01-01T00:59:60.25+01:00', 1_483_228_800_250],
];

/** ISO 8601 durations, with their lengths in milliseconds. */
const durations: [text: string, ms: number][] = [
  ['PT0S', 0],
  ['PT15M', 900_000],
  ['pt15m', 900_000],
  ['PT1H30M', 5_400_000],
  ['PT36H', 129_600_000],
  ['P1DT12H', 129_600_000],
  ['P2W', 1_209_600_000],
  ['PT0.5S', 500],
  ['PT1,0001S', 1_001],
];

const before1970 = [
  '1969-12-31T23:59:59.999Z',
  '0001-01-01T00:00:00Z',
  '0001-01-01T00:00:00+01:00',
  '0000-01-01T00:00:00+01:00',
];

const noInstants: string[] = [
  '',
  'tomorrow',
  '60',
  '1h',
  'NaN',
  '1769853000',
  '2026-01-01',
  '2026-01-01T00:00:00',
  '2026-01-01T24:00:00Z',
  '2026-01-01T25:00:00Z',
  '2026-02-30T00:00:00Z',
  '2026-13-01T00:00:00Z',
  '2026-01-01T00:00:00.Z',
  '2026-01-01T00:00:00.1234567891Z',
  '10000-01-01T00:00:00Z',
  '+010000-01-01T00:00:00Z',
  '9999-12-31T23:59:59.999001Z',
  '9999-12-31T23:59:59-00:01',
  '2026-01-01T00:00',
  '2026-01-01T00Z',
  '2026-01-01T00:60:00Z',
  '2026-01-01T00:00:61Z',
  '2026-01-01T00:00:60Z',
  '2026-01-01T00:00:00+24:00',
  '2026-01-01T00:00:00 Europe/Berlin',
  'P',
  'PT',
  'P1Y',
  'P1M',
  'PT1H-30M',
  '2026-01-01 00:00:00 CST',
  '2026-01-01 00:00:00 m=+0.5',
  '2026-01-01T00:00:00[Europe/Berlin]',
  '202601010000',
  '20260101000000',
  '1767225600000000',
  'PT1.5H',
  'P1DT',
];

describe('dueOf', () => {
  test.each(instants)(
    'ptk-deliver-at %s is parsed and rounded up to a millisecond',
    (text, dueAtMs) => {
      expect(dueOf(message({ 'ptk-deliver-at': text }))).toEqual({
        dueAtMs,
        instruction: `at ${text}`,
      });
    },
  );

  test.each(durations)(
    'ptk-deliver-at and ptk-delay-ms %s count from the publish time',
    (text, ms) => {
      expect(dueOf(message({ 'ptk-deliver-at': text }))).toEqual({
        dueAtMs: publishTimeMs + ms,
        instruction: `at ${text}`,
      });
      expect(dueOf(message({ 'ptk-delay-ms': text }))).toEqual({
        dueAtMs: publishTimeMs + ms,
        instruction: `after ${text}`,
      });
    },
  );

  test('a timestamp without a time zone is rejected, and the error asks for an offset', () => {
    expect(() => dueOf(message({ 'ptk-deliver-at': '2026-01-31T09:30' }))).toThrow(
      malformed(
        'ptk-deliver-at is "2026-01-31T09:30", which has no time zone; it must end in Z or an offset such as +01:00',
      ),
    );
  });

  test.each(before1970)('ptk-deliver-at %s is clamped to the Unix epoch', (text) => {
    expect(dueOf(message({ 'ptk-deliver-at': text }))).toEqual({
      dueAtMs: 0,
      instruction: `at ${text}`,
    });
  });

  test.each([
    ['1767225600000', 1_767_225_600_000],
    ['1767225600000.25', 1_767_225_600_001],
    ['1.7672256E12', 1_767_225_600_000],
  ])('ptk-deliver-at %s is in ms since 1970', (text, dueAtMs) => {
    expect(dueOf(message({ 'ptk-deliver-at': text }))?.dueAtMs).toBe(dueAtMs);
  });

  test('a time in seconds is rejected, and the error names the unit', () => {
    expect(() => dueOf(message({ 'ptk-deliver-at': '1767225600' }))).toThrow(
      malformed(/ms since 1970, which have 13 digits; seconds have 10/),
    );
  });

  test.each(noInstants)('ptk-deliver-at %j is rejected', (text) => {
    expect(() => dueOf(message({ 'ptk-deliver-at': text }))).toThrow(malformed());
  });

  test.each([
    ['0', 0],
    ['1', 1],
    ['60500', 60_500],
    ['007', 7],
    ['2000.0', 2_000],
    ['1999.874', 2_000],
    ['1.2E7', 12_000_000],
    ['-12', 0],
    ['-0.5', 0],
    ['PT-0.012S', 0],
    ['PT-1M-3S', 0],
    ['-PT1H', 0],
    ['251635075199999', 251_635_075_199_999],
  ])('ptk-delay-ms %s counts from the publish time', (text, delayMs) => {
    expect(dueOf(message({ 'ptk-delay-ms': text }))).toEqual({
      dueAtMs: 1_767_225_600_000 + delayMs,
      instruction: `after ${text}`,
    });
  });

  test.each([
    '',
    '2,000',
    '-',
    '1h',
    'NaN',
    '1e3',
    ' 5',
    '5 ',
    '+5',
    '0x10',
    '251635075200000',
    '9999999999999999',
  ])('ptk-delay-ms %j is rejected', (text) => {
    expect(() => dueOf(message({ 'ptk-delay-ms': text }))).toThrow(malformed());
  });

  test('setting both ptk-deliver-at and ptk-delay-ms is rejected', () => {
    expect(() =>
      dueOf(message({ 'ptk-delay-ms': '1', 'ptk-deliver-at': '2026-01-01T00:00:00Z' })),
    ).toThrow(malformed('ptk-deliver-at and ptk-delay-ms are both set'));
  });

  test('a relative delay is rejected without a publish time', () => {
    expect(() => dueOf({ attributes: { 'ptk-delay-ms': '1' }, publishTimeMs: undefined })).toThrow(
      malformed(/publish time, which is missing/),
    );
    expect(() => dueOf({ attributes: {}, publishTimeMs: undefined }, 1)).toThrow(
      malformed(/a delay of 1 ms counts from the publish time/),
    );
  });

  test('returns undefined without a delay attribute', () => {
    expect(dueOf(message({}))).toBeUndefined();
  });
});

describe('a default delay', () => {
  test.each<[string, Record<string, string>, number, ReturnType<typeof dueOf>]>([
    ['of 0 ms sets no due time', {}, 0, undefined],
    ['of 1 ms applies', {}, 1, { dueAtMs: 1_767_225_600_001, instruction: 'after 1' }],
    [
      'of a year applies',
      {},
      31_536_000_000,
      { dueAtMs: 1_798_761_600_000, instruction: 'after 31536000000' },
    ],
    [
      'is overridden by ptk-deliver-at',
      { 'ptk-deliver-at': '2020-10-08T15:01:23Z' },
      5,
      { dueAtMs: 1_602_169_283_000, instruction: 'at 2020-10-08T15:01:23Z' },
    ],
    [
      'is overridden by ptk-delay-ms',
      { 'ptk-delay-ms': '7' },
      5,
      { dueAtMs: 1_767_225_600_007, instruction: 'after 7' },
    ],
    [
      'is overridden by a ptk-delay-ms of 0',
      { 'ptk-delay-ms': '0' },
      5,
      { dueAtMs: 1_767_225_600_000, instruction: 'after 0' },
    ],
  ])('%s', (_, attributes, defaultMs, due) => {
    expect(dueOf(message(attributes), defaultMs)).toEqual(due);
  });

  test('does not replace an invalid ptk-delay-ms', () => {
    expect(() => dueOf(message({ 'ptk-delay-ms': '1h' }), 5)).toThrow(
      malformed('ptk-delay-ms is "1h"; it must be a number of ms, or a duration such as PT15M'),
    );
  });
});

const nowMs = 1_767_225_600_000;

describe('dueTimestampOf', () => {
  test.each(instants)('at %s is parsed and rounded up to a millisecond', (at, atMs) => {
    expect(dueTimestampOf({ at }, nowMs)).toBe(atMs);
  });

  test.each<[string, When, number]>([
    ['ms of the year 2001', { at: 1e12 }, 1_000_000_000_000],
    ['ms of March 1973', { at: 100_000_000_000 }, 100_000_000_000],
    ['a fraction of a ms, rounded up', { at: 1_767_225_600_000.001 }, 1_767_225_600_001],
    ['the last ms of the year 9999', { at: 253_402_300_799_999 }, 253_402_300_799_999],
    ['a date', { at: new Date('2020-10-08T15:01:23Z') }, 1_602_169_283_000],
    ['a date of the year 9999', { at: new Date(253_402_300_799_999) }, 253_402_300_799_999],
    ['a delay of 0', { inMs: 0 }, 1_767_225_600_000],
    ['a ms from now', { inMs: 1 }, 1_767_225_600_001],
    ['60.5 ms from now, rounded up', { inMs: 60.5 }, 1_767_225_600_061],
    ['the longest delay', { inMs: 999_999_999_999 }, 2_767_225_599_999],
  ])('takes %s', (_, when, atMs) => {
    expect(dueTimestampOf(when, nowMs)).toBe(atMs);
  });

  test.each(durations)('at %s is a duration from now', (at, ms) => {
    expect(dueTimestampOf({ at }, nowMs)).toBe(nowMs + ms);
  });

  test.each(before1970)('at %s is clamped to the Unix epoch', (at) => {
    expect(dueTimestampOf({ at }, nowMs)).toBe(0);
  });

  test.each(noInstants)('refuses at %j', (at) => {
    expect(() => dueTimestampOf({ at }, nowMs)).toThrow(malformed());
  });

  const at = (value: unknown) => ({ at: value }) as When;
  const inMs = (value: unknown) => ({ inMs: value }) as When;
  test.each<[string, When, RegExp]>([
    ['0', at(0), /^at is 0; .* most likely in seconds$/],
    ['60.5', at(60.5), /^at is 60.5; .* most likely in seconds$/],
    ['-5', at(-5), /most likely in seconds/],
    [
      'seconds of 2026 as if they were ms',
      at(1_767_225_600),
      /^at is 1767225600; .* most likely in seconds$/,
    ],
    ['the last ms before March 1973', at(99_999_999_999), /most likely in seconds/],
    ['NaN', at(Number.NaN), /^at is "NaN", which is not a valid time$/],
    ['Infinity', at(Number.POSITIVE_INFINITY), /after the year 9999/],
    ['-Infinity', at(Number.NEGATIVE_INFINITY), /most likely in seconds/],
    ['an invalid date', at(new Date('nonsense')), /not a valid time/],
    [
      'a date of the year 10000',
      at(new Date(253_402_300_800_000)),
      /^the due time "253402300800000" is after the year 9999$/,
    ],
    ['the first ms of the year 10000', at(253_402_300_800_000), /after the year 9999/],
    ['a fraction of a ms after the year 9999', at(253_402_300_799_999.5), /after the year 9999/],
    ['nothing', at(undefined), /not a valid time/],
    ['null', at(null), /not a valid time/],
    ['seconds with nanos', at({ seconds: 1_767_225_600, nanos: 0 }), /not a valid time/],
    ['a wait of -5 ms', inMs(-5), /^inMs is "-5"; it must be a number of ms from 0$/],
    ['a wait of -0.001 ms', inMs(-0.001), /number of ms from 0/],
    ['a wait of NaN', inMs(Number.NaN), /number of ms from 0/],
    ['an infinite wait', inMs(Number.POSITIVE_INFINITY), /after the year 9999/],
    ['a wait into the year 10000', inMs(251_635_075_200_000), /after the year 9999/],
    ['a wait in text', inMs('60'), /^inMs is "60"; it must be a number of ms from 0$/],
    ['a wait in words', inMs('1h'), /number of ms from 0/],
  ])('refuses %s', (_, when, reason) => {
    expect(() => dueTimestampOf(when, nowMs)).toThrow(malformed(reason));
  });
});
