import { expect, onTestFinished } from 'vitest';
import { startEmulator } from '../../../src/entry/emulator.ts';
import { connect, deadLetter } from '../../../src/entry/index.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { installedFolder } from './folders.ts';
import { openTerminal } from './terminal.ts';

/**
 * The service `payments` in production mode, and an operator's terminal. An outage has ended, and
 * has left the stream `order-17` blocked and the message `refund-9` as a dead letter.
 */
export async function serviceAfterOutage() {
  const emulator = await startEmulator({ production: true });
  onTestFinished(emulator.close);
  const ptk = await connect({ projectId: 'shop', emulator, create: true, log: silentLog });
  onTestFinished(() => ptk.close());
  const handled: unknown[] = [];
  let isDown = true;
  await ptk.subscribe(
    'payments',
    ({ key }) => {
      if (isDown && key === 'refund-9') return deadLetter('provider-down', 'rejected on purpose');
      if (isDown) throw new Error('The payment provider is down.');
      return void handled.push(key);
    },
    {
      topic: 'orders',
      retry: { attempts: 1 },
      fifo: { holdMs: 0 },
      pull: { sweepEveryMs: 1_000 },
    },
  );
  await ptk.publish('orders', [
    { key: 'order-17', stream: 'order-17', json: {} },
    { key: 'order-17/paid', stream: 'order-17', json: {} },
    { key: 'refund-9', json: {} },
  ]);
  await expect.poll(() => ptk.streams.blocked()).toHaveLength(1);
  await expect.poll(() => ptk.deadLetters.count()).toBe(1);
  await ptk.settled();
  isDown = false;
  const env = { ...emulator.env, GOOGLE_CLOUD_PROJECT: 'shop' };
  return { ptk, handled, terminal: await openTerminal(installedFolder(), { env }) };
}
