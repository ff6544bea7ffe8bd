import { describe, expect, test } from 'vitest';
import { parseFilter as emulatorFilter } from '../../../src/emulator/pubsub/filter.ts';
import {
  decideMissing,
  decideWithoutEntry,
  handledMsOf,
  type SubscriptionCoverage,
} from '../../../src/shared/fifo/gaps/decide-missing.ts';
import { type Filter, parseFilter } from '../../../src/shared/fifo/gaps/filter.ts';
import type { GapDelayState } from '../../../src/shared/fifo/options.ts';
import type { Entry } from '../../../src/shared/outbox/decide.ts';

const [minute, day] = [60_000, 86_400_000];
const began = 100 * day;
/**
 * The default input: the subscription was not created by `subscribe`, and the consumer started a
 * minute ago.
 */
const reach: SubscriptionCoverage = {
  topic: 'projects/p/topics/t',
  filters: [() => true],
  joins: true,
  handledMs: undefined,
  gapTimeoutMs: 5 * minute,
  horizonMs: began - 7 * day,
  existedMs: began,
  beganMs: began,
  nowMs: began + minute,
  quietMs: minute,
  waitingMs: minute,
  isFiltered: false,
  isCreated: false,
  receivingMs: 0,
};
const settled = { nowMs: began + 10 * minute, quietMs: 10 * minute, waitingMs: 10 * minute };
const created = { horizonMs: began - 1_000 };
/** A subscription that `subscribe` created, and that has delivered messages for `receivingMs`. */
const fresh = (receivingMs: number) => ({
  ...created,
  isCreated: true,
  nowMs: began + receivingMs,
  quietMs: 0,
  waitingMs: 0,
  receivingMs,
});
const filtered = (...filters: string[]) => ({
  joins: false,
  filters: filters.map((filter) => parseFilter(filter) as Filter),
});

type Missing = Partial<Entry> & {
  readonly createdAtMs?: number;
  readonly writtenAtMs?: number;
  readonly delay?: GapDelayState;
};
function fateOf(
  { createdAtMs = began - 10_000, writtenAtMs = createdAtMs, delay, ...changes }: Missing,
  changed: Partial<SubscriptionCoverage>,
) {
  const entry: Entry = {
    state: 'published',
    stream: 's',
    epoch: 1,
    seq: 1,
    key: 'k',
    topic: 't',
    message: null,
    nextAttemptAtMs: 0,
    attempts: 0,
    messageId: 'm',
    ...changes,
  };
  return decideMissing({ entry, createdAtMs, writtenAtMs }, delay, { ...reach, ...changed });
}
const delayed = (state: GapDelayState['state'], writtenAtMs = began - 5_000, dueAtMs = 1) => ({
  dueAtMs: 1,
  delay: { state, dueAtMs, writtenAtMs },
});
const eu = { attributes: { region: 'eu' } };

test.each<[string, Missing, Partial<SubscriptionCoverage>, string]>([
  ['published before the subscription was created', {}, created, 'unreachable'],
  ['published before the first subscribe, and so perhaps in the backlog', {}, {}, 'undecided'],
  ['published before the first subscribe, once the backlog is over', {}, settled, 'unreachable'],
  [
    'published before the first subscribe, while the backlog lasts',
    {},
    { ...settled, quietMs: 0 },
    'undecided',
  ],
  ['older than the retention', { createdAtMs: began - 8 * day }, {}, 'unreachable'],
  ['numbered after the subscription existed', { createdAtMs: began + 1 }, settled, 'expected'],
  ['still in the outbox', { state: 'pending' }, { ...created, ...settled }, 'expected'],
  [
    'marked by a write that landed late',
    { writtenAtMs: began + 90_000 },
    { ...created, ...settled },
    'unreachable',
  ],
  [
    'published late by a relay',
    { writtenAtMs: began + 3 * minute },
    { ...created, ...settled },
    'expected',
  ],
  [
    'of a compact stream, numbered just before the subscription was created',
    { messageId: null },
    created,
    'undecided',
  ],
  [
    'published while the subscription was created',
    { createdAtMs: began - 10 },
    fresh(2_000),
    'undecided',
  ],
  [
    'published while the subscription was created, 3 s later',
    { createdAtMs: began - 10 },
    fresh(3_000),
    'unreachable',
  ],
  [
    'marked as published just after the creation',
    { writtenAtMs: began + 500 },
    fresh(3_000),
    'undecided',
  ],
  [
    'marked as published just after the creation, a minute later',
    { writtenAtMs: began + 500 },
    fresh(minute),
    'undecided',
  ],
  [
    'marked as published just after the creation, after the gap timeout',
    { writtenAtMs: began + 500 },
    { ...fresh(10 * minute), ...settled },
    'unreachable',
  ],
  [
    'marked before `subscribe` resolved, and after another message that has arrived',
    { writtenAtMs: began - 5 },
    { ...fresh(3_000), existedMs: began - 10 },
    'unreachable',
  ],
  [
    'marked just after the creation, behind a handled message',
    { writtenAtMs: began + 500 },
    { ...fresh(3_500), handledMs: began + 2 * minute },
    'undecided',
  ],
  [
    'published by a relay after the creation',
    { writtenAtMs: began + 30_000 },
    fresh(minute),
    'undecided',
  ],
  ['published after one that was handled', {}, { ...settled, handledMs: began - day }, 'expected'],
  ['of a consumer with a startAt', {}, { ...created, joins: false }, 'expected'],
  ['delayed, overdue and not released', delayed('pending'), { ...created, ...settled }, 'expected'],
  ['delayed, and released before', delayed('fired'), created, 'unreachable'],
  [
    'delayed, and released after',
    delayed('fired', began + 3 * minute),
    { ...created, ...settled },
    'expected',
  ],
  [
    'due and released just after the creation',
    delayed('fired', began + 600, began + 500),
    fresh(minute),
    'expected',
  ],
  [
    'due and released just after the first subscribe',
    delayed('fired', began + 600, began + 500),
    settled,
    'expected',
  ],
  [
    'released before the creation, ahead of its due time',
    delayed('fired', began - 5_000, began + day),
    created,
    'unreachable',
  ],
  ['delayed and cancelled', delayed('cancelled'), {}, 'unreachable'],
  [
    'delayed by an attribute',
    { attributes: { 'ptk-delay-ms': String(day) } },
    { ...created, ...settled },
    'expected',
  ],
  ['that the filter excludes', eu, filtered('attributes.region = "us"'), 'unreachable'],
  [
    'that the filter of another subscription of the consumer takes',
    eu,
    filtered('attributes.region = "us"', 'attributes:region'),
    'expected',
  ],
  ['whose entry of 0.2.0 has no attributes', {}, filtered('attributes.region = "us"'), 'expected'],
  [
    'filtered by an attribute that a hop may add',
    eu,
    filtered('attributes:ptk-delay-count'),
    'expected',
  ],
  [
    'that comes through another topic',
    { ...eu, topic: 'other' },
    filtered('attributes.region = "us"'),
    'expected',
  ],
])('a missing message %s', (_, missing, changed, fate) => {
  expect(fateOf(missing, changed)).toBe(fate);
});

test.each<[string, number, boolean, Partial<SubscriptionCoverage>, string]>([
  ['that has expired', began - 30 * day, true, {}, 'unreachable'],
  [
    'that has expired, under a longer retention',
    began - 30 * day,
    true,
    { horizonMs: began - 31 * day },
    'undecided',
  ],
  [
    'that has expired, under a filter',
    began - 30 * day,
    true,
    { joins: false, isFiltered: true },
    'unreachable',
  ],
  [
    'that has expired, under a filter and a longer retention',
    0,
    true,
    { isFiltered: true, horizonMs: 0 },
    'undecided',
  ],
  [
    'under a filter and a longer retention, after the wait',
    0,
    true,
    { ...settled, joins: false, isFiltered: true, horizonMs: 0 },
    'unreachable',
  ],
  [
    'that cannot have expired, under a filter',
    began - day,
    true,
    { ...settled, joins: false, isFiltered: true },
    'expected',
  ],
  [
    'from a publisher that stores none, under a filter',
    began - 30 * day,
    false,
    { ...settled, joins: false, isFiltered: true },
    'expected',
  ],
  ['from a publisher that stores none', began - 30 * day, false, created, 'undecided'],
  [
    'from a publisher that stores none, after the wait',
    began - 30 * day,
    false,
    settled,
    'unreachable',
  ],
  ['in a stream that began after the subscription', began + 1, false, settled, 'expected'],
])('a missing message without an entry, %s', (_, epoch, hasLaterEntry, changed, fate) => {
  expect(decideWithoutEntry(epoch, hasLaterEntry, { ...reach, ...changed })).toBe(fate);
});

test.each<[string, number, (number | undefined)[], number]>([
  ['without a recorded publish time', 100, [undefined], 100],
  ['published once', 100, [50], 100],
  ['received as a duplicate', 100, [5_000], 5_000],
  ['received as a duplicate, after an earlier message that came on time', 100, [20, minute], 100],
  ['published and marked after retries', minute + 100, [minute], 3 * minute],
])('handledMsOf a message %s', (_, writtenAtMs, publishTimes, expected) => {
  const recent = publishTimes.map((publishedMs, seq) => ({
    seq,
    key: 'k',
    originMs: 1,
    ...(publishedMs && { publishedMs }),
  }));
  expect(
    handledMsOf({ entry: { state: 'published' } as Entry, createdAtMs: 0, writtenAtMs }, recent),
  ).toBe(expected);
});

test('handledMsOf allows for a compact entry being written before its publish', () => {
  const dated = {
    entry: { state: 'published', messageId: null } as Entry,
    createdAtMs: 0,
    writtenAtMs: 0,
  };
  expect(
    [20, minute].map((publishedMs) =>
      handledMsOf(dated, [{ seq: 1, key: 'k', originMs: 1, publishedMs }]),
    ),
  ).toEqual([0, 3 * minute]);
});

describe('a filter', () => {
  test.each([
    '',
    'attributes:a',
    'attributes : "a.b"',
    'attributes.a="x"',
    'attributes.a != "x"',
    'attributes."a.b" = "q\\"\\u00e9"',
    'NOT attributes:a AND -attributes:b-c',
    'hasPrefix(attributes.a, "x") OR attributes:constructor OR attributes.b-c = ""',
    'NOT (attributes:a AND (attributes.a = "xy" OR NOT attributes:b-c))',
  ])('%s matches the same messages as the emulator’s filter', (source) => {
    const messages: Record<string, string>[] = [
      {},
      { a: 'x' },
      { a: 'xy', 'b-c': '' },
      { 'b-c': 'AND' },
      { 'a.b': 'q"é' },
    ];
    const results = messages.map((values) =>
      parseFilter(source)?.({ values, isKnown: () => true }),
    );
    expect(results).toEqual(messages.map(emulatorFilter(source)));
  });

  test.each([
    'attributes:a AND attributes:b OR attributes:c',
    '(attributes:a',
    'attributes.a = "\\x41"',
    'data = "x"',
  ])('%s is not evaluated', (source) => {
    expect(parseFilter(source)).toBeUndefined();
  });
});
