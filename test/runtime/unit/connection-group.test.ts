import { expect, test } from 'vitest';
import { createConnectionGroup } from '../../../src/runtime/local/connection-group.ts';
import { silentLog } from '../../../src/testing/doubles.ts';

const bug = new Error('my own bug');

/**
 * Calls `settled` on a connection that never becomes idle, and reports `failures` identical handler
 * failures.
 */
function settledAfter(failures: number): Promise<void> {
  const group = createConnectionGroup();
  const connection = {
    log: silentLog,
    runs: () => 0,
    busy: () => [{ id: 'work', what: 'messages in process' }],
    unfinished: async () => [],
    jobs: () => [],
    flush() {},
    writes: () => 0,
    hasWaiting: async () => false,
    runTimers: async () => {},
  };
  group.add(connection);
  const settled = group.settled(connection, 1);
  const failure = { id: 'a', subscription: 'billing', error: bug, isEndless: true };
  for (let count = 0; count < failures; count++)
    group.onFailure({ ...failure, circumstances: '', atMs: 0, log: silentLog });
  return settled;
}

test('after ten identical failures, a short timeout of settled rejects with the handler’s error', async () => {
  await expect(settledAfter(9)).rejects.toThrow('settled has waited 1 ms');
  await expect(settledAfter(10)).rejects.toBe(bug);
});
