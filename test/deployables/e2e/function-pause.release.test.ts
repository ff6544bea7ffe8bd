import { describe, expect, test } from 'vitest';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { sinkFunctions } from '../support/sink-functions.ts';

const { deployed, waitingKeys } = sinkFunctions();

const variants = [
  ['dedup', 'without'],
  ['fifo', 'with'],
  ['dedup', 'with'],
  ['fifo', 'without'],
] as const;

describe.each(variants.slice(0, searchSize({ usual: 2, search: variants.length })))(
  'the %s function %s a queue',
  (name, queue) => {
    test('stores its pushes during a pause, and runs them in order afterwards', async () => {
      const { ptk, keys, sweep } = await deployed(
        name,
        () => 200,
        queue === 'with' ? {} : { TASK_QUEUES: '' },
        {
          isOrdered: name === 'dedup',
          maxDeliveryAttempts: 5,
          beforeStart: (operator) => operator.subscriptions.pause('billing'),
        },
      );
      const order = name === 'fifo' ? { stream: 's' } : { orderingKey: 's' };
      const publish = (key: string) => ptk.publish('orders', { key, text: key, ...order });
      for (const key of ['a', 'b', 'c']) await publish(key);
      await expect.poll(() => waitingKeys('billing')).toEqual([]);
      await sweep();
      expect([keys(), waitingKeys('dead')]).toEqual([[], []]);
      expect(await storedIn(ptk, 'retries').count()).toBeGreaterThan(0);

      await ptk.subscriptions.resume('billing');
      // Without a Cloud Tasks queue, stored messages run only when a push arrives, so the test
      // keeps publishing.
      const traffic = async () =>
        queue === 'with' || ptk.publish('orders', { key: `other-${Date.now()}`, text: '' });
      await publish('d');
      const own = () => keys().filter((key) => key?.length === 1);
      await expect.poll(() => traffic().then(own), { interval: 1_000 }).toEqual([...'abcd']);
      expect([waitingKeys('dead'), await ptk.deadLetters.count()]).toEqual([[], 0]);
    });
  },
);

test('the first sweep after a pause runs the stored messages of a function without a queue', async () => {
  const { ptk, keys, sweep } = await deployed(
    'fifo',
    () => 200,
    { TASK_QUEUES: '' },
    { maxDeliveryAttempts: 5, beforeStart: (operator) => operator.subscriptions.pause('billing') },
  );
  await ptk.publish('orders', { key: 'a', text: 'a', stream: 's' });
  await expect.poll(() => waitingKeys('billing')).toEqual([]);
  await sweep();
  expect(keys()).toEqual([]);
  await ptk.subscriptions.resume('billing');
  await sweep();
  expect(keys()).toEqual(['a']);
});
