import { describe, expect, test } from 'vitest';
import {
  anyContent,
  type DedupRecord,
  decideClaim,
  duplicateKind,
  effectKeyOf,
} from '../../../src/shared/dedup/decide.ts';
import {
  decideRedrive,
  decideRerun,
  decideResend,
  type Redrive,
} from '../../../src/shared/dedup/redrive.ts';
import { claim, dedupRecord, storedRecord } from '../../support/data/dedup-records.ts';

/** Decides an operator's redrive of a dead letter whose message has the fingerprint `new`. */
const redrive = (stored: Partial<DedupRecord> | undefined, ageMs: number, as: Redrive) =>
  decideRedrive(stored && storedRecord(stored, ageMs), {
    fingerprint: 'new',
    runId: 'operator',
    as,
  });

describe('decideRedrive', () => {
  test('accept-new lets the new message replace the completed message', () => {
    const decision = redrive(
      { state: 'done', fingerprint: 'old', result: '["x"]' },
      5,
      'accept-new',
    );
    expect(decision).toEqual({
      kind: 'write',
      runs: true,
      write: dedupRecord({
        rev: 5,
        state: 'failed',
        runId: 'operator',
        attempts: 0,
        fingerprint: 'new',
        supersedes: 'old',
        result: null,
      }),
    });
  });

  test.each<[string, Partial<DedupRecord>, number, object]>([
    [
      'done already by the new message',
      { state: 'done', fingerprint: 'new' },
      5,
      { kind: 'settled' },
    ],
    [
      'already accepted, but not yet run',
      { state: 'failed', attempts: 0, fingerprint: 'new', supersedes: 'old' },
      5,
      { kind: 'publish' },
    ],
    [
      'of another failed message',
      { state: 'failed', fingerprint: 'old', supersedes: 'older' },
      5,
      {
        kind: 'write',
        runs: true,
        write: { state: 'failed', attempts: 0, fingerprint: 'new', supersedes: 'older', rev: 5 },
      },
    ],
    [
      'of another message that replaced this message',
      { state: 'failed', attempts: 0, fingerprint: 'old', supersedes: 'new' },
      5,
      {
        kind: 'write',
        runs: true,
        write: { state: 'failed', fingerprint: 'new', supersedes: null },
      },
    ],
    [
      'running, its lease alive',
      { state: 'running', fingerprint: 'old' },
      499,
      { kind: 'busy', retryAfterMs: 1 },
    ],
    [
      'a crashed run of the same message',
      { state: 'running', fingerprint: 'new' },
      500,
      { kind: 'write', runs: true, write: { state: 'failed', attempts: 0, supersedes: null } },
    ],
    [
      'a crashed run of another message',
      { state: 'running', fingerprint: 'old' },
      500,
      { kind: 'write', write: { supersedes: 'old' } },
    ],
    [
      'of another format',
      { v: 2 } as unknown as Partial<DedupRecord>,
      5,
      { kind: 'unreadable', found: 'format 2' },
    ],
  ])('accept-new where the record is %s', (_, stored, ageMs, decision) => {
    expect(redrive(stored, ageMs, 'accept-new')).toMatchObject(decision);
  });

  test.each<[string, Partial<DedupRecord>, number, object]>([
    ['done', { state: 'done', fingerprint: 'old' }, 5, { kind: 'settled' }],
    ['failed', { state: 'failed', fingerprint: 'old' }, 5, { kind: 'settled' }],
    [
      'a crashed run',
      { state: 'running', fingerprint: 'new' },
      500,
      {
        kind: 'write',
        runs: false,
        write: { state: 'done', rev: 5, runId: 'operator', attempts: 2 },
      },
    ],
    [
      'a live run',
      { state: 'running', fingerprint: 'new' },
      499,
      { kind: 'busy', retryAfterMs: 1 },
    ],
  ])('keep-old where the record is %s', (_, stored, ageMs, decision) => {
    expect(redrive(stored, ageMs, 'keep-old')).toMatchObject(decision);
  });

  test('without a record accept-new publishes and keep-old has nothing to do', () => {
    expect([
      redrive(undefined, 0, 'accept-new').kind,
      redrive(undefined, 0, 'keep-old').kind,
    ]).toEqual(['publish', 'settled']);
  });

  test('after accept-new the new message runs, and the old message stays a duplicate', () => {
    const decision = redrive({ state: 'done', fingerprint: 'old' }, 5, 'accept-new');
    if (decision.kind !== 'write') throw new Error('nothing is written');
    const accepted = { record: decision.write, version: 'v5', writtenAtMs: 1_000, nowMs: 1_001 };
    expect(decideClaim(accepted, { ...claim, fingerprint: 'old' }).kind).toBe('duplicate');
    const run = decideClaim(accepted, { ...claim, fingerprint: 'new' });
    if (run.kind !== 'run') throw new Error('it does not run');
    expect(run.write).toMatchObject({ attempts: 1, rev: 6, fingerprint: 'new', supersedes: 'old' });
    const done = { ...accepted, record: { ...run.write, state: 'done' as const } };
    expect(decideClaim(done, { ...claim, fingerprint: 'old' }).kind).toBe('duplicate');
    expect(decideClaim(done, { ...claim, fingerprint: 'third' }).kind).toBe('conflict');
  });
});

describe('decideResend', () => {
  test.each<[string, Partial<DedupRecord> | undefined, number, object]>([
    ['publishes if there is no record', undefined, 0, { kind: 'publish' }],
    ['publishes if the key is completed', { state: 'done' }, 5, { kind: 'publish' }],
    ['publishes if no attempt was used', { state: 'failed', attempts: 0 }, 5, { kind: 'publish' }],
    [
      'resets the attempts after failed runs',
      { state: 'failed' },
      5,
      { kind: 'write', runs: true, write: { state: 'failed', attempts: 0, rev: 5, leaseMs: 500 } },
    ],
    [
      'resets the attempts after a crashed run',
      { state: 'running' },
      500,
      { kind: 'write', runs: true, write: { state: 'running', attempts: 0, rev: 5, leaseMs: 0 } },
    ],
    [
      'reports busy during a live lease',
      { state: 'running' },
      499,
      { kind: 'busy', retryAfterMs: 1 },
    ],
    [
      'reports a record of another format as unreadable',
      { v: 2 } as unknown as Partial<DedupRecord>,
      5,
      { kind: 'unreadable', found: 'format 2' },
    ],
  ])('%s', (_, stored, ageMs, decision) => {
    expect(decideResend(stored && storedRecord(stored, ageMs), 'operator')).toMatchObject(decision);
  });

  test('leaves a crashed run with external effects for the consumer to reconcile', () => {
    const decision = decideResend(storedRecord({ state: 'running' }, 500), 'operator');
    if (decision.kind !== 'write') throw new Error('nothing is written');
    const written = { record: decision.write, version: 'v5', writtenAtMs: 1_000, nowMs: 1_000 };
    expect(decideClaim(written, { ...claim, effects: 'external' }).kind).toBe('abandoned');
    expect(decideClaim(written, { ...claim, maxAttempts: 1 }).kind).toBe('run');
  });
});

test.each([
  ['m1', 'o1', 'redelivery'],
  ['m2', 'o1', 'hop'],
  ['m2', 'o2', 'publisher_retry'],
])('a copy with message id %s and origin %s is a %s', (messageId, originId, kind) => {
  expect(duplicateKind({ messageId: 'm1', originId: 'o1' }, { messageId, originId })).toBe(kind);
});

test.each([
  ['attempts', 'running', null],
  ['attempts', 'done', 'other'],
  ['abandoned', 'running', 'other'],
  ['conflict', 'running', anyContent],
  ['conflict', 'done', 'other'],
] as const)(
  'a dead letter for %s and another message that is %s: it replaces %s',
  (reason, state, supersedes) => {
    const current = storedRecord({ state, fingerprint: 'other', attempts: 3 }, 3_600_000);
    const letter = { reason, fingerprint: 'new', stored: 'other' };
    expect(decideRerun(current, letter, { runId: 'operator', as: 'accept-new' })).toMatchObject({
      runs: true,
      write: { attempts: 0, supersedes },
    });
  },
);

test.each([
  ['conflict', 'accept-new', 'conflict'],
  ['conflict', 'keep-old', 'run'],
  ['attempts', 'keep-old', 'run'],
  ['abandoned', 'accept-new', 'conflict'],
  ['abandoned', 'keep-old', 'run'],
] as const)(
  'after resolving %s as %s, another message that has crashed gets: %s',
  (reason, as, kind) => {
    const crashed = storedRecord(
      { state: 'running', fingerprint: 'other', attempts: 1 },
      3_600_000,
    );
    const letter = { reason, fingerprint: 'new', stored: 'new' };
    const decision = decideRerun(crashed, letter, { runId: 'r', as });
    const current = 'write' in decision ? storedRecord(decision.write, 1_000) : crashed;
    expect(decideClaim(current, { ...claim, fingerprint: 'other' }).kind).toBe(kind);
  },
);

test.each(['done', 'running', 'failed'] as const)(
  'a conflict that is accepted while a replayed key is %s does not count as handled',
  (state) => {
    const replay = { atMs: 1, untilMs: 2, wasDone: true, seenMs: 0 };
    const reopened = storedRecord(
      { state, fingerprint: 'other', firstSeenAtMs: 0, replay, leaseMs: 0 },
      30_000,
    );
    const letter = { reason: 'conflict', fingerprint: 'new' };
    expect(decideRerun(reopened, letter, { runId: 'r', as: 'accept-new' })).toMatchObject({
      write: { fingerprint: 'new', supersedes: 'other', replay: { ...replay, wasDone: false } },
    });
  },
);

const acceptAfterCrash = (changes: object) => {
  const crashed = storedRecord({ state: 'running', fingerprint: 'other', ...changes }, 1_000);
  const letter = { reason: 'conflict', fingerprint: 'new' };
  const decision = decideRerun(crashed, letter, { runId: 'r', as: 'accept-new' });
  if (decision.kind !== 'write') throw new Error('nothing is written');
  return storedRecord(decision.write, 0);
};

test.each([
  ['awaits its redelivery', {}],
  ['was given up', { givenUp: true, leaseMs: 0 }],
  ['was accepted itself', { supersedes: 'first' }],
  ['had replaced the conflict', { supersedes: 'new' }],
] as const)(
  'an accepted conflict runs under its own key beside a crashed message that %s',
  (_, changes) => {
    const current = acceptAfterCrash(changes);
    const kinds = ['new', 'other'].map(
      (fingerprint) => decideClaim(current, { ...claim, effects: 'external', fingerprint }).kind,
    );
    expect(kinds).toEqual(['run', 'conflict']);
    expect(effectKeyOf(current.record)).not.toBe(current.record.key);
  },
);

test('an accepted conflict replaces a crashed message that was handled before a replay', () => {
  const replay = { atMs: 2, untilMs: 3, wasDone: true, seenMs: 1 };
  expect(acceptAfterCrash({ firstSeenAtMs: 1, replay }).record.supersedes).toBe('other');
});

test('the first replacement under a key clears the list that an expired record has left', () => {
  const done = storedRecord({ state: 'done', fingerprint: 'x', formerSupersedes: ['expired'] }, 0);
  expect(decideRedrive(done, { runId: 'r', as: 'accept-new', fingerprint: 'y' })).toMatchObject({
    write: { supersedes: 'x', formerSupersedes: [] },
  });
});

test.each([
  ['waits for its run', { state: 'failed' }],
  ['has crashed', { state: 'running', attempts: 1 }],
  ['was given up', { state: 'failed', attempts: 1, givenUp: true }],
] as const)(
  'the first message of a key does not run again if its second replacement %s',
  (_, changes) => {
    const done = storedRecord({ state: 'done', fingerprint: 'second', supersedes: 'first' }, 0);
    const decision = decideRedrive(done, { runId: 'r', as: 'accept-new', fingerprint: 'third' });
    const current = storedRecord({ ...('write' in decision && decision.write), ...changes }, 1_000);
    const kinds = ['first', 'second', 'third', 'corrected'].map(
      (fingerprint) => decideClaim(current, { ...claim, fingerprint }).kind,
    );
    expect(kinds).toEqual(['conflict', 'duplicate', 'run', 'run']);
  },
);
