import { expect, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { retry } from '../../../src/entry/index.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { failStatements } from '../../support/fakes/store-faults.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const time = manualTime();
const { connectedAnew, connected, emulator, tasks, withQueue } = connections({ time });

/**
 * Loses the response to the next deletion of a stored retry.
 * @returns a function that returns how many responses were lost
 */
function loseNextDeletion(): () => number | undefined {
  if (onPostgres)
    return failStatements(/^DELETE FROM \S+\.retries/, { times: 1, isApplied: true }).count;
  emulator().faults.add({ kind: 'answer-lost', rpc: 'Firestore.Commit', times: 1 });
  return () => emulator().faults.counts()['answer-lost'];
}

test("a stream's retry runs on time although the response to a write of its timer is lost", async () => {
  const ptk = await connectedAnew();
  let runs = 0;
  await ptk.subscribe('crm', () => ++runs === 1 && retry({ delayMs: 2_000 }));
  await ptk.publish('crm', { text: 'a', stream: 's' });
  await ptk.settled();
  const lost = loseNextDeletion();
  await time.advance(2_100);
  expect([runs, lost()]).toEqual([2, 1]);
});

test.each(['close', 'pause'] as const)(
  'another process continues an ordering key at once after %s',
  async (stop) => {
    const ptk = await connectedAnew();
    await ptk.pubsub.createTopic('crm');
    await ptk.pubsub.createSubscription('crm', 'crm', { enableMessageOrdering: true });
    const closed = Promise.withResolvers<void>();
    let runs = 0;
    const first = await ptk.subscribe('crm', (): unknown =>
      ++runs === 1 ? retry({ delayMs: 2_000 }) : closed.resolve(first[stop]()),
    );
    for (const text of 'ab') await ptk.publish('crm', { text, orderingKey: 'k' });
    await ptk.settled();
    await time.advance(2_100);
    await closed.promise;
    const [next, { got, handle }] = [await connected(), recorder()];
    await next.subscribe('crm', handle);
    await next.settled();
    expect(got).toEqual(['b']);
  },
);

test('a receiver with its keys elsewhere creates a wake-up for a first retry during close', async () => {
  const ptk = await withQueue.connectedAnew({ store: memoryRecordStore(time) });
  const closed = Promise.withResolvers<void>();
  const handle = () => {
    closed.resolve(receiver.close());
    return retry({ delayMs: 60_000 });
  };
  const receiver = await ptk.receive('crm', handle, { topic: 'crm' });
  await ptk.publish('crm', { text: 'a' });
  await closed.promise;
  expect(tasks()).toHaveLength(1);
});

test("one advance runs each of a receiver's retries at its time, without a named queue", async () => {
  const ptk = await connectedAnew();
  const [startMs, dayMs] = [time.nowMs(), 86_400_000];
  const days: number[] = [];
  const handle = () => {
    days.push(Math.floor((time.nowMs() - startMs) / dayMs));
    return days.length < 3 && retry({ delayMs: dayMs });
  };
  await ptk.receive('crm', handle, { topic: 'crm' });
  await ptk.publish('crm', { text: 'a' });
  await ptk.settled();
  await time.advance(5 * dayMs);
  expect(days).toEqual([0, 1, 2]);
});
