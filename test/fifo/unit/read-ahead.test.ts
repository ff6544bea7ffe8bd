import { expect, test } from 'vitest';
import type { Message } from '../../../src/shared/core/message.ts';
import { createLocalDeliveries } from '../../../src/shared/fifo/parking/local-deliveries.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';

test('a process prefetches at most 64 MB, plus one message per stream', async () => {
  const deliveries = createLocalDeliveries(manualSystem().clock);
  const end = gate();
  const streams = Array.from({ length: 20 }, (_, index) => `s${index}`);
  const runs = streams.map((stream) =>
    deliveries.whileRunning({ consumer: 'c', stream, epoch: 1, seq: 1 }, () => end.opened),
  );
  const limits: number[] = [];
  const read = (stream: string, messages: readonly Message[]) =>
    deliveries.readAhead(stream, 50, async (limit) => {
      limits.push(limit);
      return messages;
    });
  // Until the first reads return, the sizes of the messages are unknown, so few may be prefetched.
  await Promise.all(
    streams.map((stream) => read(stream, [testMessage({ data: Buffer.alloc(10) })])),
  );
  expect(limits.splice(0)).toEqual([50, 11, ...Array.from({ length: 18 }, () => 1)]);
  const large = testMessage({ data: Buffer.alloc(1_000_000) });
  await read(
    's0',
    Array.from({ length: 40 }, () => large),
  );
  await read('s1', []);
  await read('s0', []);
  expect(limits.splice(0)).toEqual([50, 22, 50]);
  await read(
    's0',
    Array.from({ length: 50 }, () => large),
  );
  end.open();
  await Promise.all(runs);
  await read('s1', []);
  expect(limits).toEqual([50, 50]);
});
