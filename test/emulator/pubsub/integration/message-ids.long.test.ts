import { expect, test } from 'vitest';
import { connect } from '../../../../src/connect/connect.ts';
import { manualTime, startEmulator } from '../../../../src/entry/emulator.ts';

async function firstMessageId(): Promise<number> {
  const emulator = await startEmulator({ time: manualTime() });
  const ptk = await connect({ projectId: 'ids', emulator });
  const { messageId } = await ptk.publish('orders', { json: {} });
  await ptk.close();
  await emulator.close();
  return Number(messageId);
}

test('an emulator that restarts without its data does not repeat message ids', async () => {
  expect(await firstMessageId()).toBeLessThan(await firstMessageId());
});
