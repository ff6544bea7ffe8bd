import { describe, expect, test } from 'vitest';
import {
  allowedRevisions,
  decideRelay,
  type Entry,
  planNumbers,
  planRelay,
  relayBackoffMs,
} from '../../../src/shared/outbox/decide.ts';
import { tombstoneOfEntry } from '../../../src/shared/outbox/publishing.ts';

const nowMs = 1_767_225_600_000;
const unnumbered = (key: string) => ({
  stream: 's',
  key,
  topic: 't',
  message: { data: Buffer.from(key), attributes: { 'ptk-key': key, a: '1' }, orderingKey: 'o' },
});

describe('planNumbers', () => {
  test('starts a stream at 1, with the time of the counter read as its epoch', () => {
    expect(
      planNumbers({ absentAtMs: 1_000 }, [unnumbered('k')], { nowMs, handoffMs: 30_000 }),
    ).toEqual({
      counter: { v: 1, next: 2, epoch: 1_000, rev: 1, topic: 't' },
      expected: 'absent',
      entries: [
        {
          v: 1,
          state: 'pending',
          stream: 's',
          epoch: 1_000,
          seq: 1,
          key: 'k',
          topic: 't',
          message: {
            data: Buffer.from('k'),
            attributes: {
              'ptk-key': 'k',
              a: '1',
              'ptk-stream': 's',
              'ptk-seq': '1',
              'ptk-epoch': '1000',
              'ptk-origin-time': '2026-01-01T00:00:00.000Z',
            },
            orderingKey: 'o',
          },
          nextAttemptAtMs: 1_767_225_630_000,
          attempts: 0,
          messageId: null,
        },
      ],
    });
  });

  test('assigns consecutive sequence numbers in input order', () => {
    const state = { counter: { next: 7, epoch: 5, rev: 6 }, version: 'v6' };
    const plan = planNumbers(state, [unnumbered('a'), unnumbered('b'), unnumbered('c')], {
      nowMs,
      handoffMs: 1,
    });
    expect(plan).toMatchObject({ counter: { next: 10, epoch: 5, rev: 7 }, expected: 'v6' });
    expect(plan.entries.map(({ key, seq }) => [key, seq])).toEqual([
      ['a', 7],
      ['b', 8],
      ['c', 9],
    ]);
    expect(plan.entries.map(({ message }) => message?.attributes['ptk-seq'])).toEqual([
      '7',
      '8',
      '9',
    ]);
  });

  test('rejects sequence numbers from 2^53 - 1', () => {
    const plan = (next: number, count: number) =>
      planNumbers(
        { counter: { next, epoch: 5, rev: 6 }, version: 'v' },
        Array(count).fill(unnumbered('k')),
        { nowMs, handoffMs: 1 },
      );
    expect(plan(9_007_199_254_740_989, 2).counter.next).toBe(9_007_199_254_740_991);
    const why =
      /^stream s has fewer than 2 sequence numbers left below 2\^53; delete its counter to restart at 1 in a new epoch$/;
    expect(() => plan(9_007_199_254_740_990, 2)).toThrow(
      expect.objectContaining({ code: 'RECORD_UNREADABLE', message: expect.stringMatching(why) }),
    );
    expect(() => plan(9_007_199_254_740_991, 1)).toThrow('fewer than 1 sequence numbers left');
  });

  test('overwrites an existing stream position, and keeps ptk-origin-time', () => {
    const attributes = {
      'ptk-stream': 'old',
      'ptk-seq': '99',
      'ptk-epoch': '9',
      'ptk-origin-time': '2025-01-01T00:00:00.000Z',
    };
    const moved = { ...unnumbered('k'), message: { data: Buffer.of(), attributes } };
    const [entry] = planNumbers({ absentAtMs: 3 }, [moved], { nowMs, handoffMs: 1 }).entries;
    expect(entry?.message?.attributes).toEqual({
      'ptk-stream': 's',
      'ptk-seq': '1',
      'ptk-epoch': '3',
      'ptk-origin-time': '2025-01-01T00:00:00.000Z',
    });
  });
});

describe('tombstoneOfEntry', () => {
  const attributes = {
    'ptk-key': 'k',
    'ptk-stream': 's',
    'ptk-seq': '4',
    'ptk-epoch': '1',
    'ptk-deliver-at': 'x',
    a: '1',
  };
  const numbers = {
    stream: 's',
    seq: 4,
    epoch: 1,
    state: 'pending',
    attempts: 0,
    nextAttemptAtMs: 0,
    messageId: null,
  } as const;
  const entry = { ...unnumbered('k'), ...numbers };

  test('keeps only the key, the stream position and the user’s attributes', () => {
    expect(
      tombstoneOfEntry({
        ...entry,
        message: { data: Buffer.from('big'), attributes, orderingKey: 'o' },
      }),
    ).toEqual({
      data: new Uint8Array(),
      attributes: {
        a: '1',
        'ptk-key': 'k',
        'ptk-stream': 's',
        'ptk-seq': '4',
        'ptk-epoch': '1',
        'ptk-tombstone': 'refused',
      },
    });
  });

  test('returns undefined for a message without a stream position', () => {
    expect(
      tombstoneOfEntry({ ...entry, message: { data: Buffer.of(), attributes: {} } }),
    ).toBeUndefined();
    expect(
      tombstoneOfEntry({ ...entry, stream: '', message: { data: Buffer.of(), attributes } }),
    ).toBeUndefined();
  });
});

describe('decideRelay', () => {
  const mine = { runId: 'me', leaseMs: 500 };
  const held = (atMs: number, runId = 'other') => ({
    record: { rev: 3, runId, leaseMs: 1_000 },
    version: 'v3',
    writtenAtMs: 10_000,
    nowMs: atMs,
  });

  test('claims a stream without a lease record', () => {
    expect(decideRelay(undefined, mine)).toEqual({ v: 1, rev: 1, runId: 'me', leaseMs: 500 });
  });

  test('claims a leased stream only after the lease expires', () => {
    expect(decideRelay(held(10_999), mine)).toBeUndefined();
    expect(decideRelay(held(11_000), mine)).toEqual({ v: 1, rev: 4, runId: 'me', leaseMs: 500 });
  });

  test('skips a stream during the back-off of its first entry, by the store’s clock', () => {
    const resting = (atMs: number) => ({
      ...held(atMs, ''),
      record: { rev: 3, runId: '', leaseMs: 1_000, restMs: 4_000 },
    });
    expect(decideRelay(resting(13_999), mine)).toBeUndefined();
    expect(decideRelay(resting(14_000), mine)).toEqual({ v: 1, rev: 4, runId: 'me', leaseMs: 500 });
  });

  test('on request ignores a back-off, but not a lease', () => {
    const resting = {
      ...held(10_000, ''),
      record: { rev: 3, runId: '', leaseMs: 1_000, restMs: 4_000 },
    };
    expect(decideRelay(resting, mine, true)).toEqual({ v: 1, rev: 4, runId: 'me', leaseMs: 500 });
    expect(decideRelay(held(10_999), mine, true)).toBeUndefined();
  });

  test('claims a released stream at once', () => {
    expect(decideRelay(held(10_000, ''), mine)).toEqual({
      v: 1,
      rev: 4,
      runId: 'me',
      leaseMs: 500,
    });
  });
});

describe('planRelay', () => {
  type Due = readonly [nextAttemptAtMs: number, attempts?: number];
  const pending = (...dues: Due[]) =>
    dues.map(([nextAttemptAtMs, attempts = 0]) => ({ nextAttemptAtMs, attempts }) as Entry);

  test.each([
    ['the first entry is due now', pending([1_000])],
    ['the first entry is due and the second is not', pending([1_000], [9_000])],
    ['the first entry is due for a retry', pending([1_000, 3])],
  ])('publishes if %s', (_, entries) => {
    expect(planRelay(entries, 1_000)).toEqual({ kind: 'publish' });
  });

  test.each([
    ['nothing is pending', pending(), 0],
    ['the first entry is due in 1 ms', pending([1_001]), 0],
    ['only a later entry is due', pending([9_000], [1_000]), 0],
    ['the first entry backs off for 8 s', pending([9_000, 1], [1_000]), 8_000],
  ])('waits if %s', (_, entries, restMs) => {
    expect(planRelay(entries, 1_000)).toEqual({ kind: 'wait', restMs });
  });
});

test.each([
  [1, 1_000],
  [2, 2_000],
  [9, 256_000],
  [10, 300_000],
  [2_000, 300_000],
])('after attempt %d the relay waits %d ms', (attempts, delayMs) => {
  expect(relayBackoffMs(attempts)).toBe(delayMs);
});

test.each([
  [{}, 'dcba'],
  [{ firstRevisionId: '', lastRevisionId: 'c' }, 'cba'],
  [{ firstRevisionId: 'b', lastRevisionId: 'c' }, 'cb'],
  [{ firstRevisionId: 'd' }, 'd'],
  [{ firstRevisionId: 'deleted', lastRevisionId: 'deleted' }, 'dcba'],
])('a topic with %j allows the revisions %s', (range, ids) => {
  const revisions = [...'dcba'].map((revisionId) => ({ revisionId }));
  expect(allowedRevisions(revisions, range).map(({ revisionId }) => revisionId)).toEqual([...ids]);
});
