import { expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { createBatchPublisher } from '../../../src/shared/outbox/batch-publisher.ts';

const keysUpTo = (last: number) => Array.from({ length: last }, (_, index) => String(index + 1));

/**
 * A topic on which each request is faster than the one before, so concurrent requests arrive in
 * reverse order.
 */
function topic(errorOf: (keys: readonly string[]) => Error | undefined = () => undefined) {
  const arrived: string[] = [];
  let turns = 200;
  const publish = createBatchPublisher(
    {
      async publish(_, messages) {
        turns -= 10;
        for (let left = turns; left > 0; left--) await undefined;
        const keys = messages.map(({ data }) => data.toString());
        const error = errorOf(keys);
        if (error) throw error;
        arrived.push(...keys);
        return keys;
      },
    },
    { nowMs: () => 0 },
  );
  const send = (key: string, orderingKey = 'account-7') =>
    publish({
      key,
      stream: '',
      topic: 't',
      message: { data: Buffer.from(key), attributes: {}, orderingKey },
    }).then(
      () => 'published',
      ({ code }) => code,
    );
  return { arrived, send };
}

test('the requests of an ordering key arrive in order, also those of later calls', async () => {
  const { arrived, send } = topic();
  const first = keysUpTo(900).map((key) => send(key));
  await undefined;
  await Promise.all([...first, send('901')]);
  expect(arrived).toEqual(keysUpTo(901));
});

test('a failed request fails what waits behind it under its ordering key, and no later message', async () => {
  const { arrived, send } = topic((keys) =>
    keys.includes('1') ? new ToolkitError('SERVICE_UNAVAILABLE', 'down') : undefined,
  );
  const outcomes = await Promise.all([
    ...keysUpTo(500).map((key) => send(key)),
    send('other', 'account-8'),
  ]);
  expect(outcomes).toEqual([...Array(500).fill('SERVICE_UNAVAILABLE'), 'published']);
  expect(await send('later')).toBe('published');
  expect(arrived).toEqual(['other', 'later']);
});

test('a refused message fails alone, and the others keep their order', async () => {
  const { arrived, send } = topic((keys) =>
    keys.includes('2') ? new ToolkitError('REFUSED', 'schema') : undefined,
  );
  expect(await Promise.all(keysUpTo(4).map((key) => send(key)))).toEqual([
    'published',
    'REFUSED',
    'published',
    'published',
  ]);
  expect(arrived).toEqual(['1', '3', '4']);
});
