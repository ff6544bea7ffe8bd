import { expect, onTestFinished, test } from 'vitest';
import { openToolkit } from '../../src/connect/open.ts';
import { startEmulator } from '../../src/entry/emulator.ts';
import { silentLog } from '../../src/testing/doubles.ts';
import { connections, recorder } from '../support/connected.ts';

const { connectedAnew } = connections();

test('after its emulator has restarted empty, a running app publishes, subscribes and delays again', async () => {
  let emulator = await startEmulator();
  const ptk = await openToolkit({ projectId: 'shop', log: silentLog }, emulator.env);
  onTestFinished(() => ptk.close().then(emulator.close));
  const { got, handle, until } = recorder();
  await ptk.subscribe('billing', handle, { topic: 'orders' });
  const send = async (when: string) => {
    await ptk.publish('orders', { text: `${when} plain` });
    await ptk.publish('orders', { text: `${when} in order`, stream: 'order-17' });
    await ptk.publish('orders', { text: `${when} delayed`, delayMs: 1 });
  };
  await send('before');
  await until(3);

  const portOf = ({ address }: { address: string }) => Number(address.split(':')[1]);
  const ports = { pubsub: portOf(emulator.pubsub), firestore: portOf(emulator.firestore), tasks: portOf(emulator.tasks) };
  await emulator.close();
  emulator = await startEmulator({ ports });
  await send('after');
  await expect
    .poll(() => got.filter((text) => text.startsWith('after')).sort())
    .toEqual(['after delayed', 'after in order', 'after plain']);
});

test('a topic that is gone is not created again without create', async () => {
  const ptk = await connectedAnew({ create: false });
  const [topic] = await ptk.pubsub.createTopic('orders');
  await ptk.publish('orders', { text: 'a' });
  await topic.delete();
  await expect(ptk.publish('orders', { text: 'b' })).rejects.toThrow('orders');
  expect(await topic.exists()).toEqual([false]);
});
