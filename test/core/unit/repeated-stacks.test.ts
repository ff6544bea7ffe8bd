import { expect, onTestFinished, test, vi } from 'vitest';
import { failureOf } from '../../../src/shared/core/errors.ts';
import { guardedLog } from '../../../src/shared/core/observers.ts';

const declined = (id: number) => new Error(`charge ${id} was declined`);
const timedOut = (id: number) => new Error(`charge ${id} has timed out`);

test('every failure is logged, and each stack once a minute', () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  const entries: { reason?: string; stack_trace?: string }[] = [];
  const note = (fields: object) => void entries.push(fields);
  const log = guardedLog({ debug: note, info: note, warn: note, error: note });
  for (let second = 0; second < 130; second++) {
    for (const errorOf of [declined, timedOut])
      log.warn(failureOf(errorOf(second)), 'handler failed');
    vi.advanceTimersByTime(1_000);
  }
  expect(new Set(entries.map(({ reason }) => reason)).size).toBe(260);
  expect(entries.flatMap(({ reason, stack_trace }) => (stack_trace ? reason : []))).toEqual(
    [0, 60, 120].flatMap((id) => [declined(id).message, timedOut(id).message]),
  );
});

test('an entry without its repeated stack keeps the text of its cause', () => {
  const entries: object[] = [];
  const note = (fields: object) => void entries.push(fields);
  const log = guardedLog({ debug: note, info: note, warn: note, error: note });
  for (const text of ['null value', 'no such table'])
    log.warn(failureOf(new Error('Failed query', { cause: new Error(text) }), true), 'failed');
  expect(entries[1]).toEqual({
    reason: 'Failed query',
    error: 'Error',
    causedBy: ['Error: no such table'],
  });
});
