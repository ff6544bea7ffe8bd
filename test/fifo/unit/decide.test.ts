import { describe, expect, test } from 'vitest';
import { type Arrival, arrivalOf } from '../../../src/shared/fifo/arrival.ts';
import {
  advancedTo,
  type Cursor,
  failed,
  freshCursor,
  inEpoch,
  keptFor,
  placedAt,
  type StartAt,
  skippedNext,
  withLeaseReleased,
  withStreamBlocked,
} from '../../../src/shared/fifo/cursor.ts';
import { resumeWarningOf } from '../../../src/shared/fifo/decide-state.ts';
import { earlyRetryMs } from '../../../src/shared/fifo/parking/decide-wait.ts';
import { decideNewEpoch, decideTurn } from '../../../src/shared/fifo/reconcile/decide.ts';
import { replayedFrom } from '../../../src/shared/fifo/replay/rewind.ts';
import { claimedCursor } from '../../../src/shared/fifo/run/decide-claim.ts';
import { testMessage } from '../../../src/testing/doubles.ts';

const cursor = (changes: Partial<Cursor> = {}): Cursor => ({
  ...freshCursor(100, 1),
  rev: 9,
  last: 5,
  started: 5,
  leaseMs: 500,
  ...changes,
});
const stored = (changes: Partial<Cursor> = {}, ageMs = 0) => ({
  record: cursor(changes),
  version: 'v',
  writtenAtMs: 1_000,
  nowMs: 1_000 + ageMs,
});
const at = (sequence: number, changes: Partial<Arrival> = {}): Arrival => ({
  epoch: 100,
  sequence,
  key: 'k',
  originMs: 50,
  isTombstone: false,
  ...changes,
});
const run = (by: number) => ({ runId: 'mine', leaseMs: 700, by });
const blocked = { seq: 6, reason: 'attempts', sinceMs: 7 } as const;
const recent = [
  { seq: 4, key: 'k', originMs: 40 },
  { seq: 5, key: 'other', originMs: 60 },
];
const duplicate = { kind: 'ack', letter: undefined };
const lost = (reason: string) => ({ kind: 'ack', letter: { reason } });
const reused = lost('sequenceReused');

/** The decision, with the cursor that leases the stream if the message may run. */
function turnOf(
  current: ReturnType<typeof stored> | undefined,
  arrival: Arrival,
  request: ReturnType<typeof run>,
  startAt: StartAt,
) {
  const decision = decideTurn(current, arrival, request, startAt);
  if (decision.kind === 'process')
    return { ...decision, write: claimedCursor(decision.cursor, arrival, request) };
  // `toMatchObject` tells a duplicate from a dead letter only by a member that is present.
  return decision.kind === 'ack' ? { letter: undefined, ...decision } : decision;
}

describe('decideTurn', () => {
  test('a renumbered old message does not make earlier duplicates look like reused numbers', () => {
    const sentAgain = { seq: 6, key: 'again', originMs: 1 };
    const after = Array.from({ length: 19 }, (_, at) => ({
      seq: at + 7,
      key: `k${at}`,
      originMs: 70 + at,
    }));
    const cursor = advancedTo({ ...freshCursor(100, 1), recent }, 25, [sentAgain, ...after]);
    expect(cursor.recent[0]).toEqual({ ...sentAgain, originMs: 60 });
    expect(
      turnOf(
        stored({ last: 25, recent: cursor.recent }),
        at(5, { key: 'other', originMs: 60 }),
        run(1),
        1,
      ),
    ).toEqual(duplicate);
  });

  test('without a cursor, sequence number 1 runs and sets the epoch', () => {
    expect(turnOf(undefined, at(1), run(1), 1)).toEqual({
      cursor: freshCursor(100, 1),
      isRewound: false,
      kind: 'process',
      write: { ...freshCursor(100, 1), rev: 1, runId: 'mine', by: 1, started: 1, leaseMs: 700 },
    });
  });

  test.each([
    [
      'delta 1',
      stored(),
      at(6),
      { kind: 'process', write: { rev: 10, last: 5, by: 6, started: 6, runId: 'mine' } },
    ],
    ['delta 2', stored(), at(7), { kind: 'wait', reason: 'early', delta: 2 }],
    ['delta 0', stored(), at(5), duplicate],
    ['delta -4', stored(), at(1), duplicate],
    ['number 2 without a cursor', undefined, at(2), { kind: 'wait', reason: 'early', delta: 2 }],
    [
      'the next message, with 1 ms left on another lease',
      stored({ runId: 'other', started: 6, by: 5 }, 499),
      at(6),
      { kind: 'wait', reason: 'busy', retryAfterMs: 1 },
    ],
    [
      'the next message, leased by its own earlier delivery',
      stored({ runId: 'other', started: 6, by: 6 }, 499),
      at(6),
      { kind: 'wait', reason: 'copyOfGuard', retryAfterMs: 1 },
    ],
    [
      'the next message of a blocked stream',
      stored({ blocked }),
      at(6),
      { kind: 'wait', reason: 'blocked' },
    ],
    [
      'a later message of a blocked stream',
      stored({ blocked }),
      at(9),
      { kind: 'wait', reason: 'blocked' },
    ],
    [
      'the next message of a diverted stream',
      stored({ blocked: { ...blocked, lane: 'l' } }),
      at(6),
      { kind: 'process' },
    ],
    [
      'a later message of a diverted stream',
      stored({ blocked: { ...blocked, lane: 'l' } }),
      at(7),
      { kind: 'wait', reason: 'early', delta: 2 },
    ],
    ['old in a blocked stream', stored({ blocked }), at(5), duplicate],
    [
      'the next message, whose lease expired during its run',
      stored({ runId: 'other', started: 6 }, 500),
      at(6),
      { kind: 'process', write: { attempts: 1 } },
    ],
    [
      'the next message, whose lease expired before its run',
      stored({ runId: 'other', started: 5 }, 500),
      at(6),
      { kind: 'process', write: { attempts: 0 } },
    ],
    [
      'an early message of a leased stream',
      stored({ runId: 'other' }, 0),
      at(7),
      { kind: 'wait', reason: 'early', delta: 2 },
    ],
    ['an older epoch', stored(), at(6, { epoch: 99 }), lost('oldEpoch')],
    [
      'the epoch before, and done',
      stored({ prevEpoch: 99, prevLast: 6 }),
      at(6, { epoch: 99 }),
      duplicate,
    ],
    [
      'the epoch before, and not done',
      stored({ prevEpoch: 99, prevLast: 6 }),
      at(7, { epoch: 99 }),
      lost('oldEpoch'),
    ],
    [
      'a tombstone of the epoch before',
      stored(),
      at(7, { epoch: 99, isTombstone: true }),
      duplicate,
    ],
    ['a newer epoch', stored(), at(1, { epoch: 101 }), { kind: 'wait', reason: 'epoch' }],
    ['a number that was skipped', stored({ skipped: [3] }), at(3), lost('skipped')],
    [
      'a tombstone of a number that was skipped',
      stored({ skipped: [3] }),
      at(3, { isTombstone: true }),
      duplicate,
    ],
    ['below the start', stored({ start: 4 }), at(3), lost('beforeStart')],
    ['at the start', stored({ start: 4 }), at(4), duplicate],
    ['a recent sequence number with the same key', stored({ recent }), at(4), duplicate],
    ['a recent sequence number with another key', stored({ recent }), at(5), reused],
    [
      'an old sequence number with an old origin time',
      stored({ recent }),
      at(2, { originMs: 40 }),
      duplicate,
    ],
    [
      'an old sequence number with a recent origin time',
      stored({ recent }),
      at(2, { originMs: 41 }),
      reused,
    ],
    [
      'an old sequence number without an origin time',
      stored({ recent }),
      at(2, { originMs: undefined }),
      duplicate,
    ],
    ['a recent sequence number without a key', stored({ recent }), at(5, { key: '' }), duplicate],
  ] as const)('%s', (_, current, arrival, expected) => {
    expect(turnOf(current, arrival, run(arrival.sequence), 1)).toMatchObject(expected);
  });

  test.each([
    [7, 7, { kind: 'process', write: { last: 6, start: 7 } }],
    [7, 8, { kind: 'wait', reason: 'early', delta: 2 }],
    [7, 6, lost('beforeStart')],
    ['firstSeen', 8, { kind: 'wait', reason: 'start' }],
  ] as [StartAt, number, object][])(
    'a stream that starts at %s, without a cursor: number %i',
    (startAt, sequence, expected) => {
      expect(turnOf(undefined, at(sequence), run(sequence), startAt)).toMatchObject(expected);
    },
  );
});

describe('decideNewEpoch', () => {
  const rules = { writeId: 'w', follows: false, startAt: 1, nowMs: 77 } as const;
  test('blocks the stream unless it is leased or already blocked', () => {
    const write = {
      rev: 10,
      last: 5,
      epoch: 100,
      runId: '',
      opId: 'w',
      blocked: { seq: 3, reason: 'epoch', sinceMs: 77, epoch: 101 },
    };
    expect(decideNewEpoch(stored(), { epoch: 101, sequence: 3 }, rules)).toMatchObject(write);
    expect(
      decideNewEpoch(stored({ runId: 'other' }, 499), { epoch: 101, sequence: 3 }, rules),
    ).toBeUndefined();
    expect(
      decideNewEpoch(stored({ runId: 'other' }, 500), { epoch: 101, sequence: 3 }, rules),
    ).toMatchObject(write);
    expect(decideNewEpoch(stored({ blocked }), { epoch: 101, sequence: 3 }, rules)).toBeUndefined();
  });

  test('with follow, enters the new epoch and remembers the previous position', () => {
    const write = {
      rev: 10,
      last: 0,
      start: 1,
      epoch: 101,
      prevEpoch: 100,
      prevLast: 5,
      blocked: null,
    };
    expect(
      decideNewEpoch(stored(), { epoch: 101, sequence: 3 }, { ...rules, follows: true }),
    ).toMatchObject(write);
    const fromFirst = { ...rules, follows: true, startAt: 'firstSeen' } as const;
    expect(decideNewEpoch(stored(), { epoch: 101, sequence: 3 }, fromFirst)).toMatchObject({
      last: 2,
      start: 3,
    });
  });
});

describe('cursor transitions', () => {
  const held = cursor({ runId: 'mine', by: 6, started: 6, attempts: 2 });

  test('advancing resets the attempts and remembers the last 20 messages', () => {
    const many = Array.from({ length: 25 }, (_, index) => ({
      seq: index + 6,
      key: 'k',
      originMs: 1,
    }));
    const next = advancedTo(held, 30, many);
    expect(next).toMatchObject({ last: 30, attempts: 0, runId: 'mine' });
    expect([next.recent.length, next.recent[0]?.seq]).toEqual([20, 11]);
    expect(keptFor(next, 4, 90)).toMatchObject({
      by: 4,
      started: 31,
      tried: { seq: 31, sinceMs: 90 },
      runId: 'mine',
    });
  });

  test('releasing the lease keeps the position, and only a failure counts an attempt', () => {
    expect(withLeaseReleased(held)).toMatchObject({
      last: 5,
      runId: '',
      opId: 'mine',
      by: 0,
      attempts: 2,
    });
    expect(withLeaseReleased(withLeaseReleased(held))).toMatchObject({ runId: '', opId: 'mine' });
    expect(failed(held)).toMatchObject({ last: 5, runId: '', by: 0, attempts: 3 });
    expect(withStreamBlocked(held, { sinceMs: 7 })).toMatchObject({
      last: 5,
      runId: '',
      by: 0,
      blocked,
    });
  });

  test('a skip advances by one and remembers the last 1,000 skipped sequence numbers', () => {
    const long = cursor({ skipped: Array.from({ length: 1_000 }, (_, index) => index) });
    expect(skippedNext(cursor({ blocked, attempts: 3 }), 'w')).toMatchObject({
      rev: 10,
      last: 6,
      attempts: 0,
      blocked: null,
      skipped: [6],
      opId: 'w',
    });
    expect([skippedNext(long, 'w').skipped.length, skippedNext(long, 'w').skipped[0]]).toEqual([
      1_000, 1,
    ]);
  });

  test('a replay rewinds the cursor and starts a new round', () => {
    const before = cursor({ recent, skipped: [2, 5], start: 4 });
    expect(replayedFrom(before, 'w', 5)).toMatchObject({
      rev: 10,
      last: 4,
      start: 4,
      round: 1,
      skipped: [2],
      recent: [recent[0]],
    });
    expect(replayedFrom(before, 'w', 2)).toMatchObject({ last: 1, start: 2 });
  });

  test('a reset records up to 1,000 skipped sequence numbers, and raises start for the rest', () => {
    const before = cursor({ recent, skipped: [2, 5], start: 2, blocked, attempts: 3 });
    expect(placedAt(before, 'w', 8)).toMatchObject({
      rev: 10,
      last: 8,
      start: 2,
      skipped: [2, 5, 6, 7, 8],
      blocked: null,
      attempts: 0,
    });
    expect(placedAt(before, 'w', 4)).toMatchObject({
      last: 4,
      start: 2,
      skipped: [2],
      recent: [recent[0]],
    });
    expect(placedAt(before, 'w', 0)).toMatchObject({ last: 0, start: 1, skipped: [], recent: [] });
    const far = placedAt(before, 'w', 5_000);
    expect([far.start, far.skipped.length, far.skipped[0], far.skipped.at(-1)]).toEqual([
      4_001, 1_000, 4_001, 5_000,
    ]);
  });

  test('another epoch keeps the round', () => {
    expect(inEpoch(cursor({ round: 3 }), 'w', 200, 1)).toMatchObject({
      rev: 10,
      epoch: 200,
      round: 3,
      prevEpoch: 100,
      prevLast: 5,
      recent: [],
    });
  });
});

test('arrivalOf identifies a message by 16 hex digits of its key hash', () => {
  const attributes = { 'ptk-key': 'k1', 'ptk-origin-time': '2026-01-01T00:00:00.000Z' };
  const arrival = {
    epoch: 1,
    sequence: 2,
    key: 'f0ac09e13c3bef9c',
    originMs: 1_767_225_600_000,
    isTombstone: false,
  };
  expect(arrivalOf(testMessage({ attributes }), { epoch: 1, seq: 2 })).toEqual({
    ...arrival,
    key: expect.stringMatching(/^[\da-f]{16}$/),
  });
  expect(
    arrivalOf(testMessage({ attributes: { 'ptk-tombstone': 'x' } }), { epoch: 1, seq: 2 }),
  ).toEqual({
    epoch: 1,
    sequence: 2,
    key: '',
    originMs: undefined,
    isTombstone: true,
  });
});

test('the retry delay of an early message grows with its distance, up to one second', () => {
  expect([2, 3, 11, 12, 500].map(earlyRetryMs)).toEqual([100, 200, 1_000, 1_000, 1_000]);
});

test('resume promises a redelivery only while Pub/Sub may still make one', () => {
  const failedAgo = (agoMs: number) => ({
    record: { ...freshCursor(1, 4), attempts: 2 },
    version: 'v',
    writtenAtMs: 0,
    nowMs: agoMs,
  });
  expect(resumeWarningOf(failedAgo(60_000), false)).toMatch(/^Sequence number 4 .*redelivers it/);
  expect(resumeWarningOf(failedAgo(86_400_000), false)).toMatch(/^Sequence number 4 .*is missing/);
  expect(resumeWarningOf({ ...failedAgo(0), record: freshCursor(1, 4) }, false)).toBeUndefined();
});
