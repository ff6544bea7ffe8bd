import { describe, expect, test } from 'vitest';
import { decideWhereabouts, stepsOf, type Traces } from '../../../src/console/reads/life.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { type Cursor, freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { dedupRecord } from '../../support/dedup-records.ts';

const nowMs = 10_000_000;
const place = { stream: 's', epoch: 100, sequence: 4 };
const written = (createdAtMs: number, writtenAtMs = createdAtMs) => ({ createdAtMs, writtenAtMs });

/** Of a number that was published, and of which its consumer knows nothing. */
const traces = (changes: Partial<Traces> = {}): Traces => ({
  ...{ place, delay: undefined, record: undefined, cursor: undefined, parked: undefined, nowMs },
  entry: { state: 'published', attempts: 0, ...written(1_000, 1_500) },
  ...changes,
});
const record = (changes: Partial<DedupRecord>, at = written(2_000, 3_000)): Traces['record'] => ({
  ...{
    record: dedupRecord({ state: 'done', leaseMs: 60_000, ttlMs: 8 * 86_400_000, firstSeenAtMs: 1_900, ...changes }),
    version: 'v',
    nowMs,
  },
  ...at,
});
const cursor = (changes: Partial<Cursor>, writtenAtMs = 3_000): Traces['cursor'] => ({
  ...{ record: { ...freshCursor(100, 1), ...changes }, version: 'v', writtenAtMs, nowMs },
});
const failure = { name: 'TypeError', code: '', place: 'src/billing.ts:17', failedAtMs: 2_500 };

describe('where a message stands', () => {
  test.each<[string, Partial<Traces>, object]>([
    ['published, and not come', {}, { kind: 'published' }],
    [
      'not published',
      { entry: { state: 'pending', attempts: 2, nextAttemptAtMs: 7, ...written(1) } },
      { kind: 'unpublished', dueAtMs: 7, attempts: 2 },
    ],
    ['refused by its topic', { entry: { state: 'dead', attempts: 1, ...written(1) } }, { kind: 'refused' }],
    [
      'due later',
      { entry: { state: 'published', attempts: 0, dueAtMs: nowMs + 1, ...written(1) } },
      { kind: 'delayed', dueAtMs: nowMs + 1 },
    ],
    ['in the ledger', { delay: { state: 'releasing', dueAtMs: 5, ...written(1) } }, { kind: 'delayed', dueAtMs: 5 }],
    ['released, and not come', { delay: { state: 'fired', dueAtMs: 5, ...written(1) } }, { kind: 'published' }],
    ['cancelled', { delay: { state: 'cancelled', dueAtMs: 5, ...written(1) } }, { kind: 'cancelled' }],
    ['done', { record: record({}) }, { kind: 'done' }],
    [
      'running',
      { record: record({ state: 'running' }, written(nowMs - 1)) },
      { kind: 'running', attempt: 2, leaseEndsAtMs: nowMs + 59_999 },
    ],
    ['its process died', { record: record({ state: 'running' }) }, { kind: 'running', leaseEndsAtMs: 63_000 }],
    ['failed', { record: record({ state: 'failed', failure }) }, { kind: 'failed', failure, isStopped: false }],
    [
      'failed by what no retry can mend',
      { record: record({ state: 'failed', failure: { ...failure, code: 'MALFORMED_MESSAGE' } }) },
      { kind: 'givenUp' },
    ],
    [
      'failed in an earlier life of its key',
      { record: record({ state: 'failed', failure, firstSeenAtMs: 2_600 }) },
      { kind: 'failed', failure: undefined },
    ],
    [
      'its stream stands still there',
      {
        cursor: cursor({ last: 3, attempts: 3, blocked: { seq: 4, reason: 'attempts', sinceMs: 1 } }),
        record: record({ state: 'failed', failure }),
      },
      { kind: 'failed', attempts: 3, failure, isStopped: true },
    ],
    [
      'its stream went on without it',
      { cursor: cursor({ last: 4 }), record: record({ state: 'failed', failure }) },
      { kind: 'givenUp', failure },
    ],
    [
      'run without dedup',
      { cursor: cursor({ last: 3, runId: 'r', started: 4, leaseMs: 9 }, nowMs) },
      { kind: 'running', leaseEndsAtMs: nowMs + 9 },
    ],
    ['done without dedup', { cursor: cursor({ last: 4 }) }, { kind: 'done' }],
    ['passed over', { cursor: cursor({ last: 4, skipped: [4] }) }, { kind: 'skipped' }],
    ['below the start', { cursor: cursor({ last: 9, start: 5 }) }, { kind: 'skipped' }],
    ['of the epoch before, done', { cursor: cursor({ epoch: 200, prevEpoch: 100, prevLast: 4 }) }, { kind: 'done' }],
    ['of the epoch before, given up with it', { cursor: cursor({ epoch: 200, prevEpoch: 100, prevLast: 3 }) }, { kind: 'skipped' }],
    ['parked', { cursor: cursor({ last: 1 }), parked: { reason: 'early', ...written(1) } }, { kind: 'parked', reason: 'early', next: 2 }],
    [
      'parked by who has done nothing yet',
      { parked: { reason: 'start', ...written(1) } },
      { kind: 'parked', reason: 'start', next: undefined },
    ],
  ])('%s', (_, changes, expected) => {
    expect(decideWhereabouts(traces(changes))).toMatchObject(expected);
  });
});

describe('its steps are in order of time', () => {
  const steps = (changes: Partial<Traces>) => stepsOf(traces(changes)).map(({ what, atMs }) => `${what} ${atMs}`);

  test.each<[string, Partial<Traces>, string[]]>([
    [
      'also where its publisher wrote down last that it was published',
      { entry: { state: 'published', attempts: 0, ...written(1_000, 9_000) }, record: record({}) },
      ['numbered 1000', 'published 2000', 'running 2000', 'done 3000'],
    ],
    [
      'where its record is made with the effect',
      { record: record({}, written(3_000)) },
      ['numbered 1000', 'published 1500', 'running 1900', 'done 3000'],
    ],
    [
      'in the present life of its key',
      { entry: undefined, record: record({ firstSeenAtMs: 900_000_000 }, written(5, 900_000_009)) },
      ['running 900000000', 'done 900000009'],
    ],
    [
      'where its run failed before',
      { record: record({ failure }) },
      ['numbered 1000', 'published 1500', 'running 2000', 'failed 2500', 'done 3000'],
    ],
    ['where nobody wrote down when it was done', { cursor: cursor({ last: 4 }) }, ['numbered 1000', 'published 1500', 'done undefined']],
    [
      'where it waited',
      { entry: undefined, place: undefined, delay: { state: 'fired', dueAtMs: 5, ...written(1, 7) }, record: record({}) },
      ['delayed 1', 'released 7', 'running 2000', 'done 3000'],
    ],
  ])('%s', (_, changes, expected) => {
    expect(steps(changes)).toEqual(expected);
  });
});
