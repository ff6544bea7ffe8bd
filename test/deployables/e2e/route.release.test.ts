import { expect, test } from 'vitest';
import { type Answer, numbered, sinkFunctions } from '../support/sink-functions.ts';

const { deployed, waitingKeys } = sinkFunctions();
const route = (answer: Answer, variables = {}, filter = '') =>
  deployed('route', answer, variables, { isOrdered: true, filter });

const ordering = ['route', 'fifo'] as const;

test.each(ordering)(
  '%s: an early message of any size does not block a predecessor with its ordering key',
  async (name) => {
    const { publish, keys, logged } = await deployed(name, () => 204, {}, { isOrdered: true });
    await publish('third', numbered('s', 3), 's', Buffer.alloc(1_100_000));
    await publish('second', numbered('s', 2), 's');
    await publish('first', numbered('s', 1), 's');
    await expect.poll(keys).toEqual(['first', 'second', 'third']);
    expect(logged('ordering key not honoured')).toEqual([]);
  },
);

test('only 422 gives a message up, and an ordering key waits for the retries of other statuses', async () => {
  const { ptk, publish, keys, deliveryAttempts } = await route((key, earlier) =>
    key === 'invalid' ? 422 : key === 'retried' ? ([400, 405][earlier] ?? 204) : 204,
  );
  for (const key of ['retried', 'invalid', 'retried', 'last']) await publish(key, {}, 'order');
  await expect.poll(keys).toEqual(['retried', 'retried', 'retried', 'invalid', 'last']);
  expect(deliveryAttempts).toEqual([1, 2, 3, 1, 1]);
  expect(waitingKeys('dead')).toEqual(['invalid']);
  expect(await ptk.deadLetters.count()).toBe(1);
});

test('a stream continues past a message that the filter excludes', async () => {
  const { ptk, keys } = await route(() => 204, {}, 'attributes.kind = "wanted"');
  for (const [index, kind] of ['wanted', 'other', 'wanted'].entries())
    await ptk.publish('orders', { key: `${index}`, stream: 's', text: '', attributes: { kind } });
  await expect.poll(keys).toEqual(['0', '2']);
});

test('fifo keeps the order of an ordering key without a queue too', async () => {
  const answer: Answer = (key, earlier) => (key === 'first' && earlier < 2 ? 500 : 204);
  const { publish, keys } = await deployed(
    'fifo',
    answer,
    { TASK_QUEUES: '' },
    { isOrdered: true },
  );
  for (const key of ['first', 'second']) await publish(key, {}, 'order');
  await expect.poll(keys).toEqual(['first', 'first', 'first', 'second']);
});

test('a duplicate of a refused message stays a dead letter until an operator retries it', async () => {
  const { ptk, publish, keys, sweep } = await route((key, earlier) =>
    key === 'refused' && earlier === 0 ? 422 : 204,
  );
  for (const key of ['refused', 'next', 'refused', 'last']) await publish(key, {}, 'order');
  await expect.poll(keys).toContain('last');
  expect(keys()).toEqual(['refused', 'next', 'last']);
  const letters = [];
  for await (const letter of ptk.deadLetters.list()) letters.push(letter);
  expect(letters).toMatchObject([{ reason: 'refused', error: { code: 'HTTP_422' } }]);
  expect(await ptk.deadLetters.retry({})).toBe(1);
  await expect
    .poll(async () => (await sweep()) && keys().at(-1), { interval: 200 })
    .toBe('refused');
});

test("a publisher's reused number becomes a dead letter, and a partly numbered ordering key gets a warning", async () => {
  const { publish, keys, logged } = await route(() => 204);
  for (const key of ['first', 'first', 'rival']) await publish(key, numbered('s', 1), 's');
  await publish('unnumbered', {}, 's');
  await expect.poll(keys).toEqual(['first', 'unnumbered']);
  expect(waitingKeys('dead')).toEqual(['rival']);
  await expect.poll(() => logged('ordering key not honoured')).toHaveLength(1);
});
