import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

test('a retried stream dead letter runs even if its last failure commits after the reset', async () => {
  const { start, settled, advance, pause, unacked } = virtualService();
  const process = start();
  const { ptk } = process;
  let runs = 0;
  const handle = () => {
    if (++runs === 1) throw new Error('503');
  };
  await settled(
    ptk.subscribe('crm', handle, {
      transaction: true,
      retry: { attempts: 1 },
      fifo: { onPoison: 'deadLetter' },
    }),
  );
  const commit = Promise.withResolvers<void>();
  process.afterCall = (what) =>
    /^the (create|write) of ptk-dead-letters/.test(what) && commit.promise;
  await settled(ptk.publish('crm', { key: 'a', text: 'a', stream: 's' }));
  await advance(500);
  expect([await settled(ptk.deadLetters.count()), unacked()]).toEqual([1, 1]);

  // Lets the failed attempt commit just after `deadLetters.retry` has read the dedup record, and
  // found no attempts to reset.
  process.afterCall = (what) => {
    if (!what.startsWith('a read of ptk-dedup')) return undefined;
    process.afterCall = () => undefined;
    commit.resolve();
    return pause(500);
  };
  await settled(ptk.deadLetters.retry({}));
  await advance(5_000);
  expect([runs, await settled(ptk.deadLetters.count()), unacked()]).toEqual([2, 0, 0]);
});
