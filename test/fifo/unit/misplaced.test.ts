import { expect, test } from 'vitest';
import type { Message } from '../../../src/shared/core/message.ts';
import type { ConsumerRecord } from '../../../src/shared/fifo/joining/consumers.ts';
import { createMembership } from '../../../src/shared/fifo/joining/membership.ts';
import type { SubscriptionParts } from '../../../src/shared/fifo/options.ts';
import { nameOfOrigin } from '../../../src/shared/fifo/stream-names.ts';
import { memoryRecordStore, silentLog } from '../../../src/testing/doubles.ts';
import { context, fifoProcesses, numbered } from '../../support/setups/memory-fifo-processes.ts';
import { settled } from '../../support/time/manual-system.ts';

/**
 * Returns a factory for the messages that one publisher database numbered in one epoch (generation
 * of its counter). `letter` identifies the database, and begins each key, as in `a1`.
 */
const messagesOf = (letter: string, epoch: number) => (seq: number) =>
  numbered(seq, {
    'ptk-key': `${letter}${seq}`,
    'ptk-epoch': `${epoch}`,
    'ptk-source': `o=${letter.repeat(12)} n=${seq} t=${seq * 1e6} p=${(seq - 1) * 1e6}`,
  });
const [a, laterA, b] = [messagesOf('a', 100), messagesOf('a', 150), messagesOf('b', 200)];

/**
 * Delivers the `early` messages, which are stored because the stream has not started. Then delivers
 * the first message of database `a`, so that the stream's name belongs to that database.
 */
async function setUp(...early: Message[]) {
  const world = fifoProcesses('park');
  const keys: (string | undefined)[] = [];
  const handle = async ({ attributes }: Message) => void keys.push(attributes['ptk-key']);
  const worker = world.process()(handle);
  for (const message of [...early, a(1)]) await settled(world.system, worker(message, context()));
  return { ...world, keys, handle, worker };
}

test('a sweep of a waiting stream moves only the messages of another origin out of later epochs', async () => {
  const { system, store, worker, keys, parked } = await setUp(a(5), laterA(7), b(2), b(3));
  await settled(system, worker.sweep('s'));
  expect(await store.lowest('c', nameOfOrigin('s', 'b'.repeat(12)))).toMatchObject({ seq: 2 });
  await settled(system, worker(b(1), context()));
  expect(keys).toEqual(['a1', 'b1', 'b2', 'b3']);
  expect(parked()).toEqual([5, 7]);
});

test.each([
  ['skips a gap if nothing', [], ['a1', 'b3']],
  ['skips a gap if only a later message', [b(5)], ['a1', 'b3']],
  ['waits at a gap if a missing message', [b(2)], ['a1']],
])('a new subscription %s is parked under the name of another origin', async (_, early, run) => {
  const { system, process, handle, keys } = await setUp(...early);
  const receives: SubscriptionParts = {
    joins: true,
    hasFilter: false,
    mayHaveSiblings: false,
    retentionMs: 86_400_000,
    history: async () => [],
    membership: createMembership({
      consumer: 'c',
      store: memoryRecordStore<ConsumerRecord>(system.clock),
      system,
      log: silentLog,
      storeTimeoutMs: 1_000,
      readClock: async () => system.clock.nowMs(),
      isDeleted: async () => false,
      subscription: { name: 'c', topic: 't', filter: '', absentMs: system.clock.nowMs() },
    }),
  };
  await settled(system, process({ receives })(handle)(b(3), context()));
  expect(keys).toEqual(run);
});
