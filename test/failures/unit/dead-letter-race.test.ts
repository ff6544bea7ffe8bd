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

test('a duplicate that was a conflict before its retry does not reopen the dead letter', async () => {
  const { start, settled, advance } = virtualService();
  const process = start();
  const { ptk } = process;
  const handled: string[] = [];
  await settled(ptk.subscribe('crm', (message) => void handled.push(message.text())));
  const publish = async (text: string) => {
    await settled(ptk.publish('crm', { key: 'a', text }));
    await advance(500);
  };
  for (const text of ['first', 'second']) await publish(text);

  const thaw = Promise.withResolvers<void>();
  process.afterCall = (what) => {
    if (!what.startsWith('a read of ptk-dead-letters')) return undefined;
    process.afterCall = () => undefined;
    return thaw.promise;
  };
  await publish('second');
  await settled(ptk.deadLetters.retry({ reason: 'conflict' }));
  await advance(1_000);
  expect(handled).toEqual(['first', 'second']);
  thaw.resolve();
  await advance(1_000);
  expect(await settled(ptk.deadLetters.count())).toBe(0);
});

test('a message that an unfinished skip has left parked does not run after its discard', async () => {
  const { start, settled, advance } = virtualService();
  const [{ ptk }, operator] = [start(), start()];
  const handled: string[] = [];
  let isBroken = true;
  const handle = (message: { text(): string }) => {
    if (isBroken) throw new Error('503');
    handled.push(message.text());
  };
  await settled(ptk.subscribe('crm', handle, { retry: { attempts: 1 } }));
  for (const text of ['a', 'b'])
    await settled(ptk.publish('crm', { key: text, text, stream: 's' }));
  await advance(10_000);

  operator.afterCall = (what) => {
    operator.isStoreDown ||= /^the (create|write) of ptk-dead-letters/.test(what);
  };
  await expect(settled(operator.ptk.streams.skip('crm', 's', 1))).rejects.toThrow('UNAVAILABLE');
  expect(await settled(ptk.deadLetters.discard({ consumer: 'crm' }))).toBe(1);
  isBroken = false;
  await advance(15_000);
  await settled(ptk.streams.resume('crm', 's'));
  await advance(1_000);
  expect(handled).toEqual(['b']);
});
