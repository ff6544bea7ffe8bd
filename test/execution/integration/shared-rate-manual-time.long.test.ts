import { expect, onTestFinished, test } from 'vitest';
import { manualTime, startEmulator } from '../../../src/entry/emulator.ts';
import { connect } from '../../../src/entry/index.ts';
import { silentLog } from '../../../src/testing/doubles.ts';

test('in manual time, a shared rate reserves no starts by the clock that stands still', async () => {
  const emulator = await startEmulator({ time: manualTime() });
  const ptk = await connect({ projectId: 'shop', emulator, log: silentLog });
  onTestFinished(() => ptk.close().then(() => emulator.close()));
  const got: string[] = [];
  const rate = { perSecond: 100, shared: true };
  await ptk.subscribe('orders', (message) => void got.push(message.text()), { rate });
  await ptk.publish('orders', [{ text: 'a' }, { text: 'b' }]);
  await ptk.settled();
  const records = await ptk.firestore.collection('ptk-relays').get();
  const rates = records.docs.filter(({ id }) => id.startsWith('ptk-rate'));
  expect([got.sort(), rates.length]).toEqual([['a', 'b'], 0]);
});
