import { expect, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections } from '../../support/setups/connected.ts';
import { shortenWaitForSeek } from '../../support/time/short-seek-wait.ts';
import { acceptNew } from '../support/redrive-command.ts';

const time = manualTime();
const { connectedAnew, environment } = connections({ time });

const inStream = { stream: 's' };

test.each([
  ['without an order', {}, {}, 'stored'],
  ['of a named consumer', {}, { consumer: 'payments' }, 'stored'],
  ['with a derived key', {}, { key: () => 'derived' }, 'stored'],
  ['that is only on the topic', {}, { consumer: 'payments' }, 'deleted'],
  ['in a stream', inStream, { fifo: { onPoison: 'deadLetter' } }, 'stored'],
  ['in a replayed stream', inStream, { fifo: { onPoison: 'deadLetter' } }, 'replayed'],
] as const)('a republished message %s gets all its attempts', async (_, order, options, state) => {
  const ptk = await connectedAnew();
  shortenWaitForSeek();
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'billing', { retainAckedMessages: true });
  let failures = Number.POSITIVE_INFINITY;
  let isHandled = false;
  const handle = () => {
    if (failures-- > 0) throw new Error('down');
    isHandled = true;
  };
  const retry = { attempts: 3, minMs: 1_000, maxMs: 1_000 };
  const start = () => ptk.subscribe('billing', handle, { retry, ...options });
  const runAttempts = async () => {
    for (let step = 0; step < 4; step++) await ptk.settled().then(() => time.advance(2_000));
    await ptk.settled();
  };
  const worker = await start();
  const from = time.nowMs();
  await ptk.publish('orders', { key: 'a', text: 'x', ...order });
  await runAttempts();
  if (state === 'replayed') await ptk.subscriptions.replay('billing', { from }).then(runAttempts);
  expect(await ptk.deadLetters.count()).toBe(1);
  await worker.close();
  if (state === 'deleted') await storedIn(ptk, 'dead-letters').clear();

  failures = 2;
  expect(await acceptNew(environment(), 'dead-letters', '--topic', 'orders')).toContain(
    '"accepted":1',
  );
  await start();
  await runAttempts();
  expect([isHandled, await ptk.deadLetters.count()]).toEqual([true, 0]);
});
