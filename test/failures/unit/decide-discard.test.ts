import { expect, test } from 'vitest';
import { withAttemptsReset } from '../../../src/operator/dead-letters/decide-discard.ts';
import { isGivenUp } from '../../../src/shared/dedup/record.ts';
import { storedRecord } from '../../support/data/dedup-records.ts';

const unmarked = { attempts: 2, messageId: 'discarded', leaseMs: 10_000, ttlMs: 600_000 };
const reset = (changes: object, ageMs = 60_000) =>
  withAttemptsReset(storedRecord({ ...unmarked, ...changes }, ageMs), 'discarded', 'operator');

test.each(['running', 'failed'])(
  'a discard gives up a %s record that the worker could not mark',
  (state) => {
    const record = reset({ state }) ?? expect.unreachable();
    expect([record.attempts, isGivenUp(record)]).toEqual([0, true]);
  },
);

test.each([
  ['another message has crashed', { state: 'running', messageId: 'other' }, 60_000],
  ['another message has failed', { state: 'failed', messageId: 'other' }, 60_000],
  ['a run holds the key', { state: 'running' }, 1_000],
  ['the key is done', { state: 'done' }, 60_000],
])('a discard leaves the record as it is if %s', (_, changes, ageMs) => {
  expect(reset(changes, ageMs)).toBeUndefined();
});
