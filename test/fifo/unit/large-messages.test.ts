import { expect, test, vi } from 'vitest';
import { createBodyMemory } from '../../../src/shared/execution/body-memory.ts';
import {
  readHead,
  readPage,
  readSmallAhead,
  withBriefReads,
} from '../../../src/shared/fifo/parking/large-messages.ts';
import type { FifoStore, StreamPosition } from '../../../src/shared/fifo/store.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import {
  context,
  fifoProcesses,
  numbered,
  recording,
} from '../../support/setups/memory-fifo-processes.ts';

const at = (seq: number): StreamPosition => ({ consumer: 'c', stream: 's', epoch: 1, seq });
const large = 6_000_000;
const healthy = (bodyBytes: number) => ({ bodyBytes, isRetry: false });

/**
 * Fakes a store that, like Postgres, limits a read by message size. It holds one small message at
 * sequence number 1, followed by two large ones.
 */
function parked() {
  const messages = [1, large, large].map((size) => ({
    ...testMessage(),
    data: Buffer.alloc(size),
  }));
  const port = { bytes: 0, mostBytes: 0 };
  const aheadUpTo = async ({ seq }: StreamPosition, limit: number, maxBytes = large) => {
    const range = messages.slice(seq - 1, seq - 1 + limit);
    const read = range.filter(({ data }) => data.length <= maxBytes);
    const bytes = read.reduce((sum, { data }) => sum + data.length, 0);
    port.bytes += bytes;
    port.mostBytes = Math.max(port.mostBytes, port.bytes);
    await new Promise(setImmediate);
    port.bytes -= bytes;
    return { messages: read, unreadBytes: range[read.length]?.data.length };
  };
  const lookUpTo = async (_: string, position: StreamPosition, maxBytes?: number) => {
    const { messages, unreadBytes } = await aheadUpTo(position, 1, maxBytes);
    return { cursor: undefined, parked: messages[0], unreadBytes };
  };
  const ahead: FifoStore['ahead'] = async (position, limit) =>
    (await aheadUpTo(position, limit)).messages;
  const memory = createBodyMemory();
  const store = { look: lookUpTo, lookUpTo, ahead, aheadUpTo } as unknown as FifoStore;
  return { port, layer: { memory, store: withBriefReads(store, memory) } };
}

test('neither prefetching nor a read of the head loads a large message without a hold', async () => {
  const { port, layer } = parked();
  expect(await readSmallAhead(layer, at(1), 3)).toHaveLength(1);
  expect(await readHead(layer, at(2))).toMatchObject({ parked: undefined, needs: healthy(large) });
  expect(port.mostBytes).toBe(1);
  const hold = layer.memory.hold();
  hold.tryTake(healthy(large));
  const { parked: head, needs } = await readHead(layer, at(2), hold);
  expect([head?.data.length, needs]).toEqual([large, undefined]);
});

test('other reads of large messages take turns, and wait for no hold', async () => {
  const { port, layer } = parked();
  layer.memory.hold().tryTake(healthy(10_000_000));
  const found = await Promise.all([
    layer.store.look('', at(2)).then((head) => [head.parked]),
    layer.store.ahead(at(3), 1),
    readPage(layer, at(2), 20),
  ]);
  expect(found.flat().map((message) => message?.data.length)).toEqual([large, large, large]);
  expect(port.mostBytes).toBe(large);
});

test('the head of a stream that has failed needs the memory of retries', async () => {
  const cursor = { record: { attempts: 1 } };
  const store = { lookUpTo: async () => ({ cursor, unreadBytes: large }) } as unknown as FifoStore;
  const { needs } = await readHead({ memory: createBodyMemory(), store }, at(2));
  expect(needs).toEqual({ bodyBytes: large, isRetry: true });
});

test('without a timer, a stream yields its slot before a large message, and then runs it', async () => {
  const handle = recording();
  const deliver = fifoProcesses('park').process({ memory: createBodyMemory() })(handle);
  for (const seq of [3, 2])
    await deliver({ ...numbered(seq), data: Buffer.alloc(200_000) }, context());
  const slotSharing = { isWanted: () => true, yield: vi.fn(async () => true), endRetry() {} };
  const shared = { ...context(), slotSharing };
  const verdict = await deliver(numbered(1), shared);
  expect([verdict.kind, handle.runs]).toEqual(['ack', [1, 2, 3]]);
  expect(slotSharing.yield.mock.calls.length).toBeGreaterThanOrEqual(2);
});
