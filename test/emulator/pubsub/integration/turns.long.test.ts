import { expect, test } from 'vitest';
import {
  type Consumer,
  createConsumers,
  type Delivery,
} from '../../../../src/emulator/pubsub/delivery.ts';

test('messages alternate between two consumers with free capacity', async () => {
  const ready: Delivery[] = [];
  const takers: string[] = [];
  const { attach, wake } = createConsumers(() => ready.splice(0));
  for (const name of 'ab') attach({ deliver: () => void takers.push(name) } as unknown as Consumer);
  for (const ackId of '1234') {
    ready.push({ ackId } as Delivery);
    wake();
    await Promise.resolve();
  }
  expect(takers).toEqual(['a', 'b', 'a', 'b']);
});
