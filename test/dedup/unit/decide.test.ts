import { describe, expect, test } from 'vitest';
import { decideClaim } from '../../../src/shared/dedup/decide.ts';
import { claim, storedRecord as stored } from '../../support/data/dedup-records.ts';

describe('decideClaim', () => {
  test('a new key runs as attempt 1, with a revision derived from the time', () => {
    expect(decideClaim(undefined, claim)).toMatchObject({
      kind: 'run',
      write: { state: 'running', runId: 'mine', rev: 7_000, attempts: 1, firstSeenAtMs: 7 },
    });
  });

  test.each([
    ['running, 499 ms old', {}, 499, { kind: 'busy', retryAfterMs: 1 }],
    [
      'running, 500 ms old: the lease is over',
      {},
      500,
      { kind: 'run', write: { rev: 5, attempts: 3, runId: 'mine', firstSeenAtMs: 1 } },
    ],
    ['running by this delivery', { runId: 'mine' }, 499, { kind: 'claimed', version: 'v4' }],
    [
      'running by this delivery, lease over',
      { runId: 'mine' },
      500,
      { kind: 'run', write: { rev: 5, attempts: 3 } },
    ],
    ['running with another fingerprint', { fingerprint: 'g' }, 499, { kind: 'busy' }],
    ['done', { state: 'done' }, 59_999, { kind: 'duplicate' }],
    [
      'done and expired',
      { state: 'done' },
      60_000,
      { kind: 'run', write: { rev: 5, attempts: 1 } },
    ],
    ['done with another fingerprint', { state: 'done', fingerprint: 'g' }, 0, { kind: 'conflict' }],
    ['done by this delivery', { state: 'done', runId: 'mine' }, 0, { kind: 'duplicate' }],
    [
      'done under another sequence number',
      { state: 'done', seqRef: { stream: 's', epoch: 1, sequence: 2 } },
      0,
      { kind: 'duplicate' },
    ],
    [
      'failed twice, with a live lease',
      { state: 'failed' },
      0,
      { kind: 'run', write: { rev: 5, attempts: 3 } },
    ],
    ['failed three times', { state: 'failed', attempts: 3 }, 0, { kind: 'exhausted' }],
    ['crashed three times, lease expired', { attempts: 3 }, 500, { kind: 'exhausted' }],
    [
      'failed three times, long ago',
      { state: 'failed', attempts: 3 },
      60_000,
      { kind: 'run', write: { attempts: 1 } },
    ],
  ] as const)('%s', (_, changes, ageMs, expected) => {
    expect(decideClaim(stored(changes, ageMs), claim)).toMatchObject(expected);
  });

  test.each([
    ['the first of three', undefined, 3, 100],
    ['the second of three', stored({ state: 'failed', attempts: 1 }, 0), 3, 100],
    ['the last, after a failure', stored({ state: 'failed', attempts: 2 }, 0), 3, 500],
    ['the last, after a crash', stored({ attempts: 2 }, 500), 3, 500],
    ['the only attempt', undefined, 1, 500],
    ['any, without a limit', stored({ state: 'failed', attempts: 2 }, 0), 0, 100],
  ])(
    'under a row lock, only a last attempt takes the full lease: %s',
    (_, current, maxAttempts, leaseMs) => {
      expect(decideClaim(current, { ...claim, maxAttempts, unlockedMs: 100 })).toMatchObject({
        kind: 'run',
        write: { leaseMs },
      });
    },
  );

  test.each([
    ['running, 499 ms old', {}, 499, { kind: 'busy', retryAfterMs: 1 }],
    ['running, 500 ms old', {}, 500, { kind: 'abandoned', record: { runId: 'other' } }],
    ['running by this delivery, 500 ms old', { runId: 'mine' }, 500, { kind: 'abandoned' }],
    ['failed', { state: 'failed' }, 500, { kind: 'run' }],
    ['done', { state: 'done' }, 500, { kind: 'duplicate' }],
  ] as const)('with external effects: %s', (_, changes, ageMs, expected) => {
    expect(decideClaim(stored(changes, ageMs), { ...claim, effects: 'external' })).toMatchObject(
      expected,
    );
  });

  test.each([
    ['format 0', { v: 0 }],
    ['format 2', { v: 2 }],
    ['format unknown', { v: undefined }],
    ['format unknown', { v: '1' }],
    ['format 1 with missing fields', { state: 'paused' }],
    ['format 1 with missing fields', { leaseMs: undefined }],
    ['format 1 with missing fields', { ttlMs: '60000' }],
    ['format 1 with missing fields', { runId: 7 }],
    ['format 1 with missing fields', { fingerprint: 7 }],
    ['format 1 with missing fields', { attempts: 1.5 }],
  ])('a record is unreadable: %s, as in %o', (found, changes) => {
    const odd = stored(changes as object, 0);
    expect(decideClaim(odd, claim)).toEqual({ kind: 'unreadable', found });
  });

  test.each([
    ['done', { state: 'done' }, 59_999, 'duplicate'],
    ['done and expired', { state: 'done' }, 60_000, 'run'],
    ['running', { state: 'running' }, 499, 'duplicate'],
    ['running with an expired lease', { state: 'running' }, 500, 'duplicate'],
    ['failed', { state: 'failed' }, 0, 'duplicate'],
  ] as const)(
    'a redelivered message that an operator replaced, when the replacement is %s',
    (_, changes, ageMs, kind) => {
      const current = stored({ ...changes, fingerprint: 'new', supersedes: 'f' }, ageMs);
      expect(decideClaim(current, claim).kind).toBe(kind);
    },
  );

  test('an expired key starts again at attempt 1, and only its revision continues', () => {
    const over = stored({ state: 'done', fingerprint: 'new', supersedes: 'old' }, 60_000);
    expect(decideClaim(over, claim)).toMatchObject({
      kind: 'run',
      write: { rev: 5, attempts: 1, supersedes: null, firstSeenAtMs: 7 },
    });
  });

  test('a timed-out claim that never ran is taken over at once, without counting an attempt', () => {
    for (const effects of ['internal', 'external'] as const)
      for (const ageMs of [0, 500])
        expect(
          decideClaim(stored({ runId: 'late' }, ageMs), {
            ...claim,
            effects,
            forsaken: 'late',
          }),
        ).toMatchObject({
          kind: 'run',
          write: { runId: 'mine', attempts: 2, rev: 5 },
        });
    expect(
      decideClaim(stored({ runId: 'other' }, 0), { ...claim, forsaken: 'late' }),
    ).toMatchObject({ kind: 'busy' });
  });

  test('without a limit a key may fail for ever', () => {
    expect(
      decideClaim(stored({ state: 'failed', attempts: 999 }, 0), { ...claim, maxAttempts: 0 }),
    ).toMatchObject({
      kind: 'run',
      write: { attempts: 1_000 },
    });
  });
});

test('a run that crashed while it was waiting counts the crash, and keeps its only attempt', () => {
  const crashed = stored({ attempts: 1, phase: { runId: 'other', name: 'waiting' } }, 500);
  const decision = decideClaim(crashed, {
    ...claim,
    maxAttempts: 1,
    execution: { phase: 'waiting' },
  });
  expect(decision).toMatchObject({
    kind: 'run',
    write: { attempts: 1, phase: { name: 'waiting', crashes: 1 } },
  });
});
