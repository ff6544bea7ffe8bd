import { describe, expect, test } from 'vitest';
import { type DedupRecord, decideClaim, duplicateKind } from '../../../src/shared/dedup/decide.ts';
import { decideRerun, decideResend, type Redrive } from '../../../src/shared/dedup/redrive.ts';
import { claim, storedRecord } from '../../support/data/dedup-records.ts';

/** Decides on a dead letter whose message has the fingerprint `new`, and that names `other`. */
const rerun = (as: Redrive, reason: string, stored?: Partial<DedupRecord>, ageMs = 500) =>
  decideRerun(
    stored && storedRecord(stored, ageMs),
    { reason, content: { fingerprint: 'new' }, stored: 'other' },
    { runId: 'operator', as },
  );

const [own, other] = [{ fingerprint: 'new' }, { fingerprint: 'other' }];
const reset = { kind: 'write', runs: true, write: { state: 'failed', attempts: 0, rev: 5 } };
const declaredDone = { kind: 'write', runs: false, write: { state: 'done', attempts: 2 } };

describe('decideRerun', () => {
  test.each<[string, string, Partial<DedupRecord> | undefined, object, number?]>([
    ['conflict', 'absent', undefined, { kind: 'publish' }],
    ['conflict', 'expired', { ...other, state: 'done' }, { kind: 'publish' }, 60_000],
    ['conflict', 'done by another message', { ...other, state: 'done' }, { kind: 'accept' }],
    ['conflict', 'of another failed message', { ...other, state: 'failed' }, { kind: 'accept' }],
    ['conflict', 'of another crashed run', { ...other, state: 'running' }, { kind: 'accept' }],
    ['abandoned', 'of another crashed run', { ...other, state: 'running' }, { kind: 'accept' }],
    ['attempts', 'done by another message', { ...other, state: 'done' }, { kind: 'publish' }],
    ['conflict', 'done by its message', { ...own, state: 'done' }, { kind: 'settled' }],
    ['conflict', 'of its replacement', { ...other, supersedes: 'new' }, { kind: 'settled' }],
    ['abandoned', 'of its replacement', { ...other, supersedes: 'new' }, { kind: 'accept' }],
    ['conflict', 'its approval', { ...own, state: 'failed', attempts: 0 }, { kind: 'publish' }],
    ['attempts', 'of its failed run', { ...own, state: 'failed' }, reset],
    ['abandoned', 'of its crashed run', { ...own, state: 'running' }, reset],
    ['abandoned', 'of its live run', { ...own, state: 'running' }, { kind: 'busy' }, 499],
    ['conflict', 'of another format', { v: 2 as 1 }, { kind: 'unreadable', found: 'format 2' }],
  ])('accept-new of %s where the record is %s', (reason, _, stored, decision, ageMs?) => {
    expect(rerun('accept-new', reason, stored, ageMs)).toMatchObject(decision);
  });

  test.each<[string, string, Partial<DedupRecord> | undefined, object, number?]>([
    ['conflict', 'absent', undefined, { kind: 'settled' }],
    ['conflict', 'done', { ...other, state: 'done' }, { kind: 'settled' }],
    ['conflict', 'of another crashed run', { ...other, state: 'running' }, { kind: 'settled' }],
    ['abandoned', 'of its crashed run', { ...own, state: 'running' }, declaredDone],
    ['abandoned', 'of the run that it names', { ...other, state: 'running' }, declaredDone],
    [
      'abandoned',
      'of a third run',
      { fingerprint: 'third', state: 'running' },
      { kind: 'settled' },
    ],
    ['abandoned', 'of a live run', { ...own, state: 'running' }, { kind: 'busy' }, 499],
  ])('keep-old of %s where the record is %s', (reason, _, stored, decision, ageMs?) => {
    expect(rerun('keep-old', reason, stored, ageMs)).toMatchObject(decision);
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
  ['waits for its run', { state: 'failed' }],
  ['has crashed', { state: 'running', attempts: 1 }],
  ['was given up', { state: 'failed', attempts: 1, givenUp: true }],
] as const)('a key runs no other message if a stored replacement %s', (_, changes) => {
  const replaced = { fingerprint: 'third', supersedes: 'second', formerSupersedes: ['first'] };
  const current = storedRecord({ ...replaced, ...changes }, 1_000);
  const kinds = ['first', 'second', 'third', 'fourth'].map(
    (fingerprint) => decideClaim(current, { ...claim, fingerprint }).kind,
  );
  expect(kinds).toEqual(['conflict', 'duplicate', 'run', 'conflict']);
});
