import { expect, test } from 'vitest';
import { planOf } from '../../../src/low-level/retry-plans.ts';
import { ack, deadLetter, nack, waitOf } from '../../../src/shared/core/delivery.ts';
import { defaultBackOff } from '../../../src/shared/core/retry-policy.ts';
import { crashCounts, outcomeOf, phaseOfRun } from '../../../src/shared/execution/decide.ts';
import { decideNext, recordsDelay } from '../../../src/shared/execution/decide-retry.ts';
import { testMessage } from '../../../src/testing/doubles.ts';

const failed = nack('failed');

test.each([
  ['a success', ack('processed'), 3, {}, 'ack', 'ack'],
  ['a failure with attempts left', failed, 2, {}, 'retry', 'nack'],
  ['a failure without a limit', failed, 99, { attempts: 0 }, 'retry', 'nack'],
  ['the last failure', failed, 3, {}, 'deadLetter', 'deadLetter'],
  ['the last failure in a stream', failed, 3, { onExhausted: 'block' }, 'block', 'nack'],
  ['a last attempt that did not start', nack('inProgress'), 3, {}, 'retry', 'nack'],
  [
    'a rejection',
    deadLetter('refused', ''),
    1,
    { onExhausted: 'block' },
    'deadLetter',
    'deadLetter',
  ],
  [
    'a rejection without a destination',
    deadLetter('refused', ''),
    1,
    { onExhausted: 'block', blocksOnDeadLetter: true },
    'block',
    'deadLetter',
  ],
] as const)('decides what follows %s', (_, verdict, attempt, policy, kind, verdictKind) => {
  const next = decideNext(
    outcomeOf(verdict),
    attempt,
    { attempts: 3, onExhausted: 'deadLetter', ...policy },
    0,
  );
  expect([next.kind, next.verdict.kind]).toEqual([kind, verdictKind]);
});

test('the back-off grows with each failure', () => {
  const policy = { attempts: 0, onExhausted: 'deadLetter', backOff: defaultBackOff } as const;
  expect(
    [1, 2, 3].map(
      (attempt) => waitOf(decideNext(outcomeOf(failed), attempt, policy, 0).verdict)?.forMs,
    ),
  ).toEqual([1_000, 2_000, 4_000]);
});

test.each([
  [undefined, 1, 3, true],
  [undefined, 3, 3, false],
  ['isolated', 3, 3, true],
  ['queued', 1, 3, false],
  ['suspect', 2, 3, false],
  [undefined, 1, 1, true],
  ['queued', 1, 1, true],
  ['interrupted', 1, 3, false],
  ['interrupted', 1, 1, true],
  ['waiting', 1, 1, false],
] as const)(
  'a crash in phase %s during attempt %i of %i counts: %s',
  (phase, attempt, limit, counts) => {
    expect(crashCounts(phase, attempt, limit)).toBe(counts);
  },
);

test('ignores the phase of an earlier run, which an older version has kept', () => {
  const phase = { runId: 'a', name: 'suspect' } as const;
  expect([phaseOfRun({ phase, runId: 'a' }), phaseOfRun({ phase, runId: 'b' })]).toEqual([
    'suspect',
    undefined,
  ]);
});

test.each([
  ['is stored', {}, 'key', 1, true],
  ['is nacked', { stores: 'delays' }, 'none', undefined, true],
  ['is nacked under a dead-letter policy', { stores: 'delays' }, 'none', 1, false],
  ['may find no database', { mayLackDatabase: true }, 'none', 1, false],
  ['keeps its order in Pub/Sub', { keyOrderKeptBy: 'pubsub' }, 'key', 1, false],
] as const)(
  'the record of a failure that %s keeps its back-off or not',
  (_, more, deliveryOrdering, deliveryAttempt, expected) => {
    const plan = { ...planOf(undefined, 0), stores: 'all', ...more } as const;
    const message = testMessage({ deliveryAttempt });
    expect(recordsDelay(plan, { deliveryOrdering }, outcomeOf(failed), message)).toBe(expected);
  },
);
