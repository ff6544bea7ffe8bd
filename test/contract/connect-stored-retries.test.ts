import { expect, test } from 'vitest';
import { manualTime } from '../../src/emulator/core/time.ts';
import { retry } from '../../src/entry/index.ts';
import { connections, recorder } from '../support/connected.ts';

const time = manualTime();
const { connectedAnew, connected, emulator } = connections({ time });

test("a stream's retry runs on time though the response to the deletion of its timer is lost", async () => {
  const ptk = await connectedAnew();
  let runs = 0;
  await ptk.subscribe('crm', () => ++runs === 1 && retry({ delayMs: 2_000 }));
  await ptk.publish('crm', { text: 'a', stream: 's' });
  await ptk.settled();
  emulator().faults.add({ kind: 'answer-lost', rpc: 'Firestore.Commit', times: 1 });
  await time.advance(2_100);
  expect([runs, emulator().faults.counts()['answer-lost']]).toEqual([2, 1]);
});

test('the next process goes on at once with an ordering key whose stored message finished during close', async () => {
  const ptk = await connectedAnew();
  await ptk.pubsub.createTopic('crm');
  await ptk.pubsub.createSubscription('crm', 'crm', { enableMessageOrdering: true });
  const closed = Promise.withResolvers<void>();
  let runs = 0;
  await ptk.subscribe('crm', () => (++runs === 1 ? retry({ delayMs: 2_000 }) : closed.resolve(ptk.close())));
  for (const text of 'ab') await ptk.publish('crm', { text, orderingKey: 'k' });
  await ptk.settled();
  await time.advance(2_100);
  await closed.promise;
  const [next, { got, handle }] = [await connected(), recorder()];
  await next.subscribe('crm', handle);
  await next.settled();
  expect(got).toEqual(['b']);
});
