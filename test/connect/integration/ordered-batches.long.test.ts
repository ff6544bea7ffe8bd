import { expect, test } from 'vitest';
import { manualTime } from '../../../src/entry/emulator.ts';
import { connections } from '../../support/setups/connected.ts';
import { hangMs } from '../../support/time/until.ts';

const { connectedAnew } = connections({ time: manualTime(Date.now() - 3_600_000) });

test('a pushed backlog of a stream with an ordering key does not wait for a batch at each message', async () => {
  // The emulator's clock is an hour behind, so each message is older than `waitMs`.
  const ptk = await connectedAnew();
  const keys: string[] = [];
  await ptk.receive('orders', (batch) => void keys.push(...batch.map(({ key }) => key)), {
    topic: 'orders',
    batch: { waitMs: 600_000 },
  });
  await ptk.publish(
    'orders',
    ['1', '2', '3'].map((key) => ({ key, stream: 's', orderingKey: 's', text: '' })),
  );
  await expect.poll(() => keys, { timeout: hangMs }).toEqual(['1', '2', '3']);
});
