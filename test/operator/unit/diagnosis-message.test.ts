import { describe, expect, test } from 'vitest';
import { diagnose } from '../../../src/operator/diagnosis/decide.ts';
import type { LetterFacts, MessageFacts } from '../../../src/operator/diagnosis/facts.ts';
import { historyEventsOf, type MessageRecords } from '../../../src/operator/diagnosis/history.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { Closing } from '../../../src/shared/failures/dead-letters/store.ts';
import { type Cursor, freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { dedupRecord } from '../../support/data/dedup-records.ts';

const nowMs = 10_000_000;
const place = { stream: 's', epoch: 100, sequence: 4 };
const written = (createdAtMs: number, writtenAtMs = createdAtMs) => ({ createdAtMs, writtenAtMs });

/** The records of a sequenced message that was published, but that its consumer has not seen. */
const traces = (changes: Partial<MessageRecords> = {}): MessageRecords => ({
  place,
  delay: undefined,
  record: undefined,
  cursor: undefined,
  parked: undefined,
  entry: { state: 'published', ...written(1_000, 1_500) },
  ...changes,
});
const record = (
  changes: Partial<DedupRecord>,
  at = written(2_000, 3_000),
): MessageRecords['record'] => ({
  record: dedupRecord({
    state: 'done',
    leaseMs: 60_000,
    ttlMs: 8 * 86_400_000,
    firstSeenAtMs: 1_900,
    ...changes,
  }),
  version: 'v',
  nowMs,
  ...at,
});
const cursor = (changes: Partial<Cursor>, writtenAtMs = 3_000): MessageRecords['cursor'] => ({
  record: { ...freshCursor(100, 1), ...changes },
  version: 'v',
  writtenAtMs,
  nowMs,
});
const failure = { name: 'TypeError', code: '', place: 'src/billing.ts:17', failedAtMs: 2_500 };

describe('the diagnosis of a message', () => {
  const letter = {
    id: 'l',
    state: 'dead',
    reason: 'attempts',
    attempts: 5,
    failure,
    deadAtMs: 1,
  } as const;
  const limits = { gapTimeoutMs: 300_000, startAt: 1 };
  const blockedAt = (seq: number) => {
    const stopped = cursor({
      last: seq - 1,
      attempts: 3,
      blocked: { seq, reason: 'attempts', sinceMs: 1 },
    });
    return {
      place,
      cursor: stopped,
      parked: { parkedAtMs: 1 },
      stream: { of: 'stream', limits, cursor: stopped, nowMs },
    } as const;
  };
  const running = (changes: Partial<DedupRecord>) => ({
    run: record({ state: 'running', attempts: 1, ...changes }, written(nowMs - 1)),
  });
  const retrying = { consumer: 'billing', shard: 0, untilAtMs: nowMs + 1, subscription: 'billing' };
  const failed = (changes: Partial<DedupRecord> = {}) => ({
    run: record({ state: 'failed', failure, ...changes }),
  });

  // Each case has a title, the stored records, the expected "cause level action" as one string, and
  // optionally further expected fields of the diagnosis.
  test.each<[string, Partial<MessageFacts>, string, object?]>([
    ['published, and not delivered', {}, 'undelivered waiting'],
    [
      'a dead letter whose later copy runs',
      { letter, ...running({}) },
      'handler-hung problem restart',
    ],
    [
      'a dead letter whose later copy has crashed',
      { letter, ...running({ leaseMs: 1 }) },
      'dead-letter problem retry',
    ],
    [
      'a dead letter that was handled before the current replay',
      {
        letter,
        ...failed({ retrying, replay: { atMs: 5, untilMs: 5, seenMs: 1_900, wasDone: true } }),
      },
      'handler-failed problem retry',
    ],
    [
      'not published',
      { entry: { state: 'pending', attempts: 0, nextAttemptAtMs: 7, writtenAtMs: 1 } },
      'unpublished problem relay',
    ],
    [
      'refused by its topic',
      { entry: { state: 'dead', attempts: 1, writtenAtMs: 1 } },
      'refused-by-topic problem',
    ],
    [
      'refused by its topic when it was due',
      {
        delay: {
          id: 'd',
          generation: 1,
          state: 'fired',
          messageId: '',
          queue: 'q',
          dueAtMs: 1,
          writtenAtMs: 1,
        },
      },
      'dead-letter problem',
    ],
    ['done', { run: record({}) }, 'done ok'],
    ['running', running({ firstSeenAtMs: nowMs - 599_000 }), 'running ok'],
    [
      'hung',
      running({ process: 'web-1 pid 7' }),
      'handler-hung problem restart',
      { advice: expect.stringContaining('web-1 pid 7') },
    ],
    [
      'running again after an hour of failures',
      running({ attempts: 9, startedAtMs: nowMs - 1, failure }),
      'running problem',
      { failure },
    ],
    [
      'its process died',
      { run: record({ state: 'running' }) },
      'process-died problem',
      { sinceMs: 63_000 },
    ],
    ['failed, and only Pub/Sub has it', failed(), 'handler-failed problem', { failure }],
    ['failed, and is stored for its retry', failed({ retrying }), 'handler-failed problem retry'],
    [
      'failed in an earlier use of its key',
      failed({ firstSeenAtMs: 2_600 }),
      'retry-requested problem',
    ],
    [
      'dead-lettered in a record that lacks givenUp',
      failed({ failure: { ...failure, code: 'MALFORMED_MESSAGE' } }),
      'dead-letter problem',
    ],
    ['dead-lettered to a topic', failed({ givenUp: true }), 'dead-letter problem'],
    [
      'dead-lettered to the store',
      { ...failed({ givenUp: true }), letter },
      'dead-letter problem retry',
    ],
    [
      'dead-lettered, with a retry requested',
      { ...failed(), letter: { ...letter, state: 'retrying' } },
      'retry-requested waiting',
    ],
    [
      'dead-lettered and discarded',
      { ...failed({ givenUp: true }), letter: { ...letter, state: 'closed' } },
      'discarded ok',
    ],
    [
      'discarded, published again, and failing',
      { ...failed({ retrying }), letter: { ...letter, state: 'closed' } },
      'handler-failed problem retry',
    ],
    [
      'done, and a second message has its key',
      { run: record({}), letter: { ...letter, reason: 'conflict' } },
      'dead-letter problem',
    ],
    ['blocking its stream', blockedAt(4), 'attempts-exhausted problem retry', { sequence: 4 }],
    [
      'behind a blocked message',
      blockedAt(2),
      'parked problem',
      { behind: { cause: 'attempts-exhausted', sequence: 2 } },
    ],
    [
      'its stream went on without it',
      { place, cursor: cursor({ last: 4 }), ...failed() },
      'dead-letter problem',
    ],
    ['done without a dedup record', { place, cursor: cursor({ last: 4 }) }, 'done ok'],
    ['skipped', { place, cursor: cursor({ last: 4, skipped: [4] }) }, 'skipped ok'],
    ['below the start', { place, cursor: cursor({ last: 9, start: 5 }) }, 'skipped ok'],
    [
      'of the previous epoch, done',
      { place, cursor: cursor({ epoch: 200, prevEpoch: 100, prevLast: 4 }) },
      'done ok',
    ],
    [
      'of the previous epoch, never handled',
      { place, cursor: cursor({ epoch: 200, prevEpoch: 100, prevLast: 3 }) },
      'skipped ok',
    ],
  ])('%s', (_, facts, expected, more = {}) => {
    const diagnosis = diagnose({ of: 'message', nowMs, ...facts });
    expect(`${diagnosis.cause} ${diagnosis.level} ${diagnosis.action ?? ''}`.trim()).toBe(expected);
    expect(diagnosis).toMatchObject(more);
  });
});

const closedAs = (how: Closing | undefined, deadAtMs = 4_000): LetterFacts => ({
  id: 'a',
  state: 'closed',
  reason: 'attempts',
  attempts: 1,
  failure: null,
  deadAtMs: 4_000,
  writtenAtMs: 5_000,
  ...(how && { closing: { how, deadAtMs } }),
});

describe('a message that its stream has passed without a dedup record', () => {
  const entry = { state: 'published', attempts: 0, writtenAtMs: 1 } as const;
  const delayed = { ...entry, dueAtMs: 2 * nowMs };
  const delay = {
    id: 'd',
    generation: 1,
    state: 'cancelled',
    dueAtMs: 2 * nowMs,
    queue: 'q',
    messageId: null,
    writtenAtMs: 6_000,
  } as const;

  test.each<[string, Partial<MessageFacts>, RegExp, number | undefined]>([
    ['cancelled', { delay }, /^cancelled .*cancelled\. $/, 6_000],
    ['replaced', { entry: delayed, withdrawnAtMs: 7 }, /^cancelled .*or replaced/, 7],
    ['erased while delayed', { delay: { ...delay, isErased: true } }, /^erased [^.]*\. $/, 6_000],
    ['erased', { entry, erasedAtMs: 8 }, /^erased .*whether it was handled/, 8],
    ['refused', { entry: { ...entry, state: 'dead' } }, /^refused-by-topic/, 1],
    ['delayed, without a ledger entry', { entry: delayed }, /handled or cancelled/, undefined],
    ['discarded', { letter: closedAs('discarded') }, /^discarded .*was discarded\. $/, 5_000],
    ['redriven', { letter: closedAs('redriven') }, /^redriven /, 5_000],
    ['handled by a retry', { letter: closedAs('handled') }, /^done /, undefined],
    [
      'handled by a retry, and rewound since',
      { letter: closedAs('handled'), cursor: cursor({ last: 1 }), entry },
      /^undelivered /,
      1,
    ],
    ['closed without saying how', { letter: closedAs(undefined) }, /or sent again/, 5_000],
    ['closed again without saying how', { letter: closedAs('redriven', 1) }, /or sent/, 5_000],
  ])('%s', (_, facts, text, atMs) => {
    const passed = { of: 'message', place, cursor: cursor({ last: 4 }), nowMs } as const;
    const { cause, summary, advice, sinceMs } = diagnose({ ...passed, ...facts });
    expect(`${cause} ${summary} ${advice}`).toMatch(text);
    expect(sinceMs).toBe(atMs);
  });
});

describe('the timeline of a message is chronological', () => {
  const steps = (changes: Partial<MessageRecords>) => {
    const { record: run, cursor, letter } = traces(changes);
    const diagnosis = diagnose({ of: 'message', place, run, cursor, letter, nowMs });
    return historyEventsOf(traces(changes), diagnosis).map(({ what, atMs }) => `${what} ${atMs}`);
  };

  test.each<[string, Partial<MessageRecords>, string[]]>([
    [
      'if the outbox entry was marked as published last',
      { entry: { state: 'published', ...written(1_000, 9_000) }, record: record({}) },
      ['numbered 1000', 'published 2000', 'running 2000', 'done 3000'],
    ],
    [
      'if the dedup record was committed with the effect',
      { record: record({}, written(3_000)) },
      ['numbered 1000', 'published 1500', 'running 1900', 'done 3000'],
    ],
    [
      'if the key was reused after expiry',
      { entry: undefined, record: record({ firstSeenAtMs: 900_000_000 }, written(5, 900_000_009)) },
      ['running 900000000', 'done 900000009'],
    ],
    [
      'if an earlier attempt failed',
      { record: record({ failure }) },
      ['numbered 1000', 'published 1500', 'running 2000', 'failed 2500', 'done 3000'],
    ],
    [
      'if the completion time was not recorded',
      { cursor: cursor({ last: 4 }) },
      ['numbered 1000', 'published 1500', 'done undefined'],
    ],
    [
      'if its dead letter was discarded',
      { cursor: cursor({ last: 4 }), letter: closedAs('discarded') },
      ['numbered 1000', 'published 1500', 'dead 4000', 'discarded 5000'],
    ],
    [
      'if the message was delayed',
      {
        entry: undefined,
        place: undefined,
        delay: { state: 'fired', ...written(1, 7) },
        record: record({}),
      },
      ['delayed 1', 'released 7', 'running 2000', 'done 3000'],
    ],
  ])('%s', (_, changes, expected) => {
    expect(steps(changes)).toEqual(expected);
  });
});
