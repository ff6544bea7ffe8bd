import { expect, test } from 'vitest';
import { payloadKey } from '../../../src/entry/keys.ts';
import { commandOutput } from '../../support/processes/command.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew, environment } = connections();

test.each(['deadLetter', 'block'] as const)(
  "message finds a stream's dead letter by the publisher's key and by the subscriber's key, with onPoison %s",
  async (onPoison) => {
    const ptk = await connectedAnew();
    const options = {
      topic: 'orders',
      key: payloadKey('$.id'),
      retry: { attempts: 1 },
      fifo: { onPoison },
    };
    await ptk.subscribe(
      'billing',
      (message) => (message.sequence === 1 ? Promise.reject(new Error('no')) : undefined),
      options,
    );
    for (const id of [17, 18])
      await ptk.publish('orders', { key: `order-${id}`, stream: 's', json: { id } });
    const status = () => ptk.streams.status('billing', 's');
    if (onPoison === 'block') {
      await expect.poll(status).toMatchObject({ state: 'blocked', parked: 2, heldMs: 0 });
      expect(await ptk.streams.skip('billing', 's', 1)).toMatchObject({ kind: 'done' });
    }
    await expect.poll(status).toMatchObject({ last: 2 });
    for (const [key, cause] of Object.entries({
      'order-17': 'dead-letter',
      '[17]': 'dead-letter',
      'order-18': 'done',
    })) {
      const lines = await commandOutput(['message', key, '--json'], environment());
      expect(lines.join('\n'), key).toContain(`"cause":"${cause}"`);
    }
  },
);
