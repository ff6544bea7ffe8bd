import { describe, expect, test } from 'vitest';
import { diagnose } from '../../../src/operator/diagnosis/decide.ts';
import type { DelayFacts, EntryFacts, StreamFacts } from '../../../src/operator/diagnosis/facts.ts';
import type { Stored } from '../../../src/shared/core/ports.ts';
import { type Cursor, freshCursor } from '../../../src/shared/fifo/cursor.ts';

const nowMs = 100_000_000;
const minute = 60_000;
const ago = (minutes: number) => nowMs - minutes * minute;

/** The stored position of a consumer that finished messages 1 to 3 of a stream `minutes` ago. */
const at3 = (changes: Partial<Cursor> = {}, minutes = 20): Stored<Cursor> => ({
  record: { ...freshCursor(100, 1), last: 3, started: 3, ...changes },
  version: 'v',
  writtenAtMs: ago(minutes),
  nowMs,
});
const parked = (
  seq: number,
  changes: Partial<StreamFacts['lowest']> = {},
): StreamFacts['lowest'] => ({
  epoch: 100,
  seq,
  reason: 'early',
  parkedAtMs: ago(20),
  dueAtMs: nowMs + 1,
  ...changes,
});
const entry = (changes: Partial<EntryFacts> = {}): EntryFacts => ({
  state: 'published',
  attempts: 0,
  writtenAtMs: ago(20),
  ...changes,
});
const delay = (changes: Partial<DelayFacts> = {}): DelayFacts => ({
  id: 'call-17',
  generation: 2,
  state: 'pending',
  dueAtMs: nowMs + minute,
  queue: 'q',
  messageId: null,
  writtenAtMs: ago(20),
  ...changes,
});
/**
 * Diagnoses a stream in which, by default, messages up to 9 are numbered, and message 5 has waited
 * in the database for 20 minutes.
 */
const diagnosisOf = (changes: Partial<StreamFacts>) =>
  diagnose({
    of: 'stream',
    limits: { gapTimeoutMs: 5 * minute, startAt: 1 },
    nowMs,
    cursor: at3(),
    counter: { next: 10, epoch: 100 },
    lowest: parked(5),
    ...changes,
  });

const failure = { name: 'TypeError', code: '', place: 'src/billing.ts:17' };
const held = { runId: 'r', leaseMs: minute, started: 4 };
const letter = {
  id: 'l',
  state: 'dead',
  reason: 'attempts',
  attempts: 5,
  failure: null,
  deadAtMs: ago(3),
} as const;
const newEpoch = { seq: 1, reason: 'epoch', sinceMs: ago(2), epoch: 200 } as const;
const follows = { ...newEpoch, untilMs: nowMs + 3 * minute };
const source = { origin: 'shop0001', stamp: 2, previous: 1 };
const elsewhere = { counter: undefined, lowest: parked(5, { source }) };
const announcing = (seq: number, untilMs: number) => ({
  counter: undefined,
  lowest: parked(5, { source: { ...source, late: { seq, untilMs } } }),
});

// Each case has a title, the stored records, the expected "cause level actions" as one string, and
// optionally further expected fields of the diagnosis.
const cases: [string, Partial<StreamFacts>, string, object?][] = [
  [
    'is running',
    { cursor: at3({ ...held, tried: { seq: 4, sinceMs: ago(4) } }, 0) },
    'running ok',
    { sinceMs: ago(4), attempts: 1 },
  ],
  [
    'has run for the gap timeout',
    { cursor: at3({ ...held, tried: { seq: 4, sinceMs: ago(5) } }, 0) },
    'handler-hung problem restart',
  ],
  [
    'has failed for an hour, and has just begun to run again',
    {
      cursor: at3(
        { ...held, attempts: 9, tried: { seq: 4, sinceMs: ago(60), attemptAtMs: ago(1), failure } },
        0,
      ),
    },
    'running problem',
    { attempts: 10, failure },
  ],
  [
    'is in a later attempt whose start is not recorded',
    { cursor: at3({ ...held, attempts: 9, tried: { seq: 4, sinceMs: ago(60) } }, 0) },
    'running problem',
  ],
  [
    'has kept crashing for the gap timeout',
    { cursor: at3({ ...held, attempts: 2, tried: { seq: 4, sinceMs: ago(5) } }, 1.5) },
    'process-died problem',
  ],
  [
    'has kept crashing for a shorter time',
    { cursor: at3({ ...held, attempts: 2, tried: { seq: 4, sinceMs: ago(4) } }, 1.5) },
    'process-died waiting',
  ],
  ['has just lost its process', { cursor: at3(held, 1.5) }, 'process-died waiting'],
  [
    'lost its process, and is parked',
    { cursor: at3(held, 3), lowest: parked(4) },
    'process-died problem retry',
  ],
  [
    'failed, and is back in Pub/Sub',
    {
      cursor: at3({ attempts: 9, tried: { seq: 4, sinceMs: ago(20), failure } }, 6),
      entry: entry(),
    },
    'handler-failed problem',
    { attempts: 9, failure, summary: 'Sequence number 4 failed 9 times and is being retried.' },
  ],
  [
    'failed, and is parked for a retry tomorrow',
    {
      cursor: at3({ attempts: 1, wait: { seq: 4, forMs: 0, untilMs: nowMs + 1_440 * minute } }, 90),
      lowest: parked(4),
    },
    'handler-failed problem retry',
    { dueAtMs: nowMs + 1_440 * minute },
  ],
  [
    'failed its only attempt, and its dead letter could not be published',
    {
      cursor: at3(
        {
          started: 4,
          tried: { seq: 4, sinceMs: nowMs, failure },
          wait: { seq: 4, forMs: minute, untilMs: 0 },
        },
        0,
      ),
      lowest: parked(4),
    },
    'handler-failed problem retry',
    { attempts: 1, failure },
  ],
  [
    'waits for hours at its handler’s request, and is too large to be parked',
    {
      cursor: at3({ started: 4, wait: { seq: 4, forMs: 300 * minute, untilMs: 0 } }, 90),
      entry: entry(),
    },
    'retry-requested waiting',
  ],
  [
    'failed half an hour ago, and has not come again',
    { cursor: at3({ attempts: 1 }, 30) },
    'not-delivered problem skip',
  ],
  [
    'used up its attempts',
    {
      cursor: at3({
        attempts: 3,
        blocked: { seq: 4, reason: 'attempts', sinceMs: ago(2), failure },
      }),
      lowest: parked(4),
    },
    'attempts-exhausted problem retry skip',
    { attempts: 3, sinceMs: ago(2), failure },
  ],
  [
    'goes to another topic, whose name has a line feed',
    {
      cursor: at3({
        blocked: { seq: 2, reason: 'attempts', sinceMs: ago(2), lane: 'topics/la\nne' },
      }),
    },
    'diverted problem retry',
    {
      sequence: 2,
      summary: 'The stream is diverted to topic la\ufffdne from sequence number 2 on.',
    },
  ],
  [
    'belongs to a new epoch',
    { cursor: at3({ blocked: newEpoch }), lowest: parked(1, { epoch: 200 }) },
    'new-epoch problem reset',
    { sequence: 1, epoch: 200 },
  ],
  [
    'is parked, and a new epoch waits',
    { cursor: at3({ blocked: newEpoch }), lowest: parked(4) },
    'parked waiting retry',
  ],
  [
    'is retried, and a new epoch waits',
    { cursor: at3({ blocked: newEpoch, attempts: 1 }, 1) },
    'handler-failed problem',
  ],
  [
    'is parked, and no sweep runs',
    { lowest: parked(4, { dueAtMs: ago(2) }) },
    'not-swept problem retry',
  ],
  [
    'is still being published',
    { entry: entry({ state: 'pending', nextAttemptAtMs: nowMs + 1 }) },
    'unpublished waiting',
  ],
  [
    'was left in the outbox',
    { entry: entry({ state: 'pending', nextAttemptAtMs: ago(1) }) },
    'unpublished problem relay',
  ],
  [
    'fails to publish',
    { entry: entry({ state: 'pending', attempts: 2, nextAttemptAtMs: nowMs + 1 }) },
    'unpublished problem',
  ],
  [
    'was refused by its topic',
    { entry: entry({ state: 'dead' }) },
    'refused-by-topic problem skip',
  ],
  [
    'is delayed',
    { entry: entry(), delay: delay() },
    'not-due waiting release',
    { delay: { id: 'call-17', generation: 2 } },
  ],
  [
    'is delayed in another ledger',
    { entry: entry({ dueAtMs: nowMs + minute }) },
    'not-due waiting',
  ],
  [
    'has just become due',
    { entry: entry(), delay: delay({ dueAtMs: nowMs }) },
    'releasing waiting',
  ],
  [
    'is being released',
    { entry: entry(), delay: delay({ state: 'releasing', dueAtMs: nowMs - 50 }) },
    'releasing waiting',
  ],
  [
    'is being released early',
    { entry: entry(), delay: delay({ state: 'releasing' }) },
    'releasing waiting',
  ],
  [
    'failed to be released early',
    { entry: entry(), delay: delay({ state: 'releasing', failure }) },
    'not-due waiting',
  ],
  ['is overdue', { entry: entry(), delay: delay({ dueAtMs: ago(600) }) }, 'overdue problem'],
  [
    'is overdue in the database',
    {
      entry: entry(),
      delay: delay({ dueAtMs: ago(1), queue: 'projects/p/locations/database/queues/ptk-tick' }),
    },
    'overdue problem relay',
  ],
  [
    'fails to be released',
    { entry: entry(), delay: delay({ state: 'releasing', dueAtMs: nowMs, failure }) },
    'release-failed problem',
    { failure },
  ],
  [
    'is in a paused queue',
    { entry: entry(), delay: delay({ queueState: 'paused' }) },
    'queue-stopped problem resume-queue',
  ],
  [
    'has lost its task',
    { entry: entry(), delay: delay({ isTaskMissing: true }) },
    'queue-purged problem repair',
  ],
  [
    'has just been released after a long delay',
    { entry: entry(), delay: delay({ state: 'fired', messageId: 'm', writtenAtMs: ago(1) }) },
    'undelivered waiting',
  ],
  [
    'was due a minute ago in another ledger',
    { entry: entry({ dueAtMs: ago(1) }) },
    'undelivered waiting',
  ],
  [
    'was cancelled, without a tombstone',
    { entry: entry(), delay: delay({ state: 'cancelled' }) },
    'cancelled problem skip',
  ],
  ['has just been published', { entry: entry({ writtenAtMs: ago(1) }) }, 'undelivered waiting'],
  ['has just become the next one', { entry: entry(), cursor: at3({}, 1) }, 'undelivered waiting'],
  [
    'may still be in Pub/Sub’s back-off',
    { entry: entry({ writtenAtMs: ago(14) }) },
    'not-delivered problem',
  ],
  [
    'has been overtaken for 20 minutes',
    { entry: entry() },
    'not-delivered problem skip',
    { sinceMs: ago(20) },
  ],
  [
    'is published again by the sweep',
    { entry: entry({ keepBody: true }) },
    'not-delivered problem',
  ],
  [
    'is in a backlog with all later messages',
    { entry: entry(), lowest: undefined },
    'undelivered waiting',
  ],
  [
    'waits for a service that is down',
    { entry: entry(), lowest: parked(5, { dueAtMs: ago(2) }) },
    'not-swept problem',
  ],
  [
    'was taken by a dead-letter policy',
    { entry: entry(), letter },
    'dead-letter problem retry',
    { deadLetter: { id: 'l' } },
  ],
  [
    'was a dead letter, and has just been sent again',
    { entry: entry(), resentAtMs: ago(1) },
    'undelivered waiting',
  ],
  [
    'may be a dead letter that no index finds',
    { entry: entry(), areLettersUnread: true },
    'not-delivered problem',
    { notChecked: [{ why: expect.stringContaining('migrate') }] },
  ],
  [
    'may have been rescheduled',
    { entry: entry({ dueAtMs: ago(20) }), isDelayUnknown: true },
    'not-delivered problem',
  ],
  [
    'was published to the topic of a delay function',
    { entry: entry({ topic: 'later' }), consumerTopics: ['projects/p/topics/orders'] },
    'not-delivered problem',
    { advice: expect.stringContaining('delayed') },
  ],
  [
    'has no outbox entry, and its stream goes to the topic of a delay function',
    {
      counter: { next: 10, epoch: 100, topic: 'later' },
      consumerTopics: ['projects/p/topics/orders'],
    },
    'never-published problem',
  ],
  [
    'was published to one of its consumer’s topics',
    {
      entry: entry({ topic: 'orders' }),
      consumerTopics: ['projects/p/topics/refunds', 'projects/p/topics/orders'],
    },
    'not-delivered problem skip',
  ],
  [
    'was published to what may be its consumer’s topic',
    { entry: entry({ topic: 'later' }), consumerTopics: [''] },
    'not-delivered problem skip',
  ],
  ['has no outbox entry', {}, 'never-published problem skip'],
  [
    'has no outbox entry, and may still be in Pub/Sub’s back-off',
    { lowest: parked(5, { parkedAtMs: ago(14) }) },
    'never-published problem',
    { advice: expect.stringContaining('back-off') },
  ],
  [
    'has no outbox entry, and may be late',
    { lowest: parked(5, { parkedAtMs: ago(4) }) },
    'undelivered waiting',
  ],
  [
    'is the first, and has no outbox entry',
    { cursor: undefined },
    'never-published problem skip',
    { sequence: 1 },
  ],
  [
    'is the first of a consumer that starts at 3',
    { cursor: undefined, limits: { gapTimeoutMs: minute, startAt: 3 } },
    'never-published problem skip',
    { sequence: 3 },
  ],
  [
    'is the first that the consumer has seen',
    { cursor: undefined, lowest: parked(57, { reason: 'start' }) },
    'parked waiting retry',
    { sequence: 57 },
  ],
  [
    'is missing, and its publisher has another database',
    elsewhere,
    'publisher-unseen problem',
    { isPublisherUnseen: true, advice: expect.stringMatching(/restored, seek.*last resort/) },
  ],
  [
    'is missing, and has neither a source nor a counter',
    { counter: undefined },
    'publisher-unseen problem',
  ],
  [
    'is missing, and the local counter has another epoch',
    { counter: { next: 10, epoch: 101 }, entry: entry({ state: 'dead' }) },
    'publisher-unseen problem',
  ],
  [
    'is missing, and the local counter has its epoch but another origin',
    { ...elsewhere, counter: { next: 10, epoch: 100, origin: 'billing1' }, entry: entry() },
    'publisher-unseen problem',
  ],
  [
    'is missing, and the local counter has its epoch and origin',
    { ...elsewhere, counter: { next: 10, epoch: 100, origin: source.origin }, entry: entry() },
    'not-delivered problem skip',
  ],
  [
    'is missing, and the shared database was restored to before it',
    { counter: { next: 4, epoch: 100 } },
    'publisher-unseen problem',
  ],
  [
    'is from another database, failed, and did not come back',
    { ...elsewhere, cursor: at3({ attempts: 1 }, 60), lowest: parked(5, { parkedAtMs: ago(60) }) },
    'not-delivered problem',
  ],
  [
    'is from another database, and is a dead letter',
    { ...elsewhere, letter },
    'dead-letter problem retry',
  ],
  [
    'is from another database, and may be filtered out',
    { ...elsewhere, filter: 'attributes.type = "paid"' },
    'filtered problem',
    {
      summary: expect.stringContaining('attributes.type = "paid"'),
      advice: expect.stringContaining('Subscribe without a filter'),
    },
  ],
  [
    'is delayed, as a later message says',
    { ...announcing(4, nowMs + minute), filter: 'attributes:type' },
    'announced-delay waiting',
    { state: 'delayed', dueAtMs: nowMs + minute },
  ],
  ['has just become due, as a later message says', announcing(4, ago(1)), 'undelivered waiting'],
  ['is long overdue, as a later message says', announcing(4, ago(6)), 'publisher-unseen problem'],
  [
    'follows the message that is delayed',
    announcing(3, nowMs + minute),
    'publisher-unseen problem',
  ],
  [
    'has a key from before a restore of its publisher',
    {
      cursor: at3({ blocked: { seq: 4, reason: 'attempts', sinceMs: ago(2), isRestore: true } }),
      lowest: parked(4),
    },
    'publisher-restored problem confirm-restore retry',
    { advice: expect.stringContaining('conflict') },
  ],
  [
    'belongs to a new epoch that the stream will follow automatically',
    { cursor: at3({ blocked: follows }), lowest: parked(1, { epoch: 200 }) },
    'epoch-ending waiting',
    { sequence: 1, epoch: 200, dueAtMs: follows.untilMs },
  ],
  [
    'belongs to a new epoch that the stream should have followed already',
    {
      cursor: at3({ blocked: { ...follows, untilMs: ago(15) } }),
      lowest: parked(1, { epoch: 200 }),
    },
    'epoch-ending problem',
    { sequence: 1 },
  ],
  [
    'is missing, and delays the automatic change to a new epoch',
    { cursor: at3({ blocked: follows }), counter: { next: 2, epoch: 200 } },
    'publisher-unseen problem',
    { epoch: 100 },
  ],
  [
    'is still parked after a reset to its epoch',
    { cursor: at3({ last: 0, started: 0 }), lowest: parked(1, { reason: 'epoch', source }) },
    'parked waiting retry',
    { sequence: 1 },
  ],
  [
    'waits for the name that its stream had before it expired',
    {
      cursor: at3({ last: 0, started: 0 }),
      lowest: parked(1, { reason: 'epoch', source: { ...source, retentionDays: 9 } }),
    },
    'epoch-ending waiting',
    { sequence: 1 },
  ],
  [
    'is set aside after a restore',
    { cursor: undefined, aside: parked(4, { parkedAtMs: ago(1) }) },
    'set-aside waiting',
    { sequence: undefined },
  ],
];

describe('the next message of a stream', () => {
  test.each(cases)('%s', (_, facts, expected, more = {}) => {
    const diagnosis = diagnosisOf(facts);
    const { cause, level, action, otherActions } = diagnosis;
    expect([cause, level, ...(action ? [action] : []), ...otherActions].join(' ')).toBe(expected);
    expect({ sequence: undefined, ...diagnosis }).toMatchObject({ sequence: 4, ...more });
    expect(`${diagnosis.summary} ${diagnosis.advice}`).not.toMatch(/undefined|NaN|false/);
  });
});

test.each<[string, Partial<StreamFacts>, string]>([
  ['all messages are done', { counter: { next: 4, epoch: 100 }, lowest: undefined }, 'done'],
  ['its counter is gone', { counter: undefined, lowest: undefined }, 'done'],
  [
    'it belongs to another consumer',
    { cursor: undefined, lowest: undefined, entry: entry() },
    'unknown',
  ],
])('a stream needs nothing if %s', (_, facts, state) => {
  const diagnosis = diagnosisOf(facts);
  expect(diagnosis).toMatchObject({ state, level: 'ok', otherActions: [] });
  expect(diagnosis).not.toHaveProperty('action');
});

test.each<[Partial<StreamFacts>, string]>([
  [{ counter: { next: 4, epoch: 100 } }, 'Every message of the stream is done.'],
  [{ counter: undefined }, 'Every message that has arrived is done.'],
  [{ counter: { next: 9, epoch: 101 } }, 'Every message that has arrived is done.'],
  [
    { counter: { next: 4, epoch: 100 }, furtherOrigins: ['s#origin-shop0001'] },
    'Every message from the stream’s first origin is done.',
  ],
])('the summary of an idle stream states only what is known: %j', (facts, summary) => {
  expect(diagnosisOf({ ...facts, lowest: undefined }).summary).toBe(summary);
});

describe('a stream of a paused subscription', () => {
  const pause = { consumer: 'crm', subscription: 'crm', topic: '', sinceMs: ago(30) };
  const unswept = { lowest: parked(4, { dueAtMs: ago(10) }) };
  const waits: [string, Partial<StreamFacts>][] = [
    ['a missing message', { entry: entry() }],
    ['a missing message from another database', elsewhere],
    ['an unswept message', unswept],
  ];

  test.each(waits)('explains %s by the pause', (_, facts) => {
    expect(diagnosisOf(facts).level).toBe('problem');
    expect(diagnosisOf({ ...facts, pause })).toMatchObject({
      cause: 'paused',
      level: 'waiting',
      action: 'resume-subscription',
      otherActions: [],
      summary: 'Sequence number 4 waits because subscription crm is paused.',
    });
  });

  test.each(waits)('counts the wait for %s from the end of the pause', (_, facts) => {
    expect(diagnosisOf({ ...facts, resumedAtMs: ago(1) }).level).toBe('waiting');
    expect(diagnosisOf({ ...facts, resumedAtMs: ago(16) })).toMatchObject({ level: 'problem' });
  });

  test('does not call a retry overdue', () => {
    const cursor = at3({ attempts: 2, started: 4 }, 60);
    const failing = { cursor, lowest: parked(4, { dueAtMs: ago(50) }) };
    expect(diagnosisOf(failing).advice).toContain('overdue');
    const { cause, advice } = diagnosisOf({ ...failing, pause });
    expect([cause, /overdue/.test(advice), /crm is paused/.test(advice)]).toEqual([
      'handler-failed',
      false,
      true,
    ]);
  });

  test('stays blocked', () => {
    const cursor = at3({ blocked: { seq: 4, reason: 'attempts', sinceMs: ago(2) } });
    expect(diagnosisOf({ cursor, pause })).toMatchObject({
      cause: 'attempts-exhausted',
      level: 'problem',
      advice: expect.stringContaining('crm is paused'),
    });
  });
});

describe('a message that Pub/Sub must deliver again, because its run did not commit', () => {
  const released = { started: 4, tried: { seq: 4, sinceMs: ago(21) } };

  test.each([
    ['within the gap timeout', 'undelivered', { cursor: at3(released, 1), entry: entry() }],
    ['without later messages', 'undelivered', { cursor: at3(released), lowest: undefined }],
    ['after the gap timeout', 'not-delivered', { cursor: at3(released), entry: entry() }],
    ['from another database', 'not-delivered', { cursor: at3(released), ...elsewhere }],
  ])('is said to have been delivered before, %s', (_, cause, facts) => {
    expect(diagnosisOf(facts)).toMatchObject({
      cause,
      summary: 'Sequence number 4 was delivered before, and has not been delivered again.',
      advice: expect.stringContaining('Its handler may have run.'),
    });
  });

  test('is not confused with a message before a later one that has run', () => {
    const cursor = at3({ started: 7, tried: { seq: 7, sinceMs: ago(21) } });
    expect(diagnosisOf({ cursor, entry: entry() }).summary).not.toContain('delivered before');
  });
});
