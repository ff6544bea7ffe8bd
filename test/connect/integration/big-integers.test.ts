import { expect, test } from 'vitest';
import { z } from 'zod';
import type { Delivered } from '../../../src/entry/index.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const { connectedAnew } = connections();

test('a 64-bit id keeps its digits through a typed topic, a batch and send', async () => {
  const ptk = await connectedAnew();
  const schema = z.object({ id: z.bigint() });
  const requests = ptk.topic('requests', { schema, key: ({ id }) => String(id) });
  const { got, handle, until } = recorder();
  await ptk.subscribe('payouts', handle);
  await requests.subscribe(
    'approval',
    async (messages, { send }) => {
      for (const message of messages)
        await send({ topic: 'payouts', json: message.value }, message);
    },
    { transaction: true, batch: { size: 2 } },
  );
  expect(
    await requests.publish([{ id: 40817810099910004n }, { id: 40817810099910005n }]),
  ).toMatchObject([{ key: '40817810099910004' }, { key: '40817810099910005' }]);
  await until(2);
  expect(got.toSorted()).toEqual(['{"id":40817810099910004}', '{"id":40817810099910005}']);
});

test('a fingerprint function sees a large integer rounded, and the handler sees it exactly', async () => {
  const ptk = await connectedAnew();
  const seen: unknown[] = [];
  const fingerprint = (message: Delivered) => {
    seen.push(message.json().id, message.value.id);
    return JSON.stringify(message.json());
  };
  await ptk.subscribe('payouts', (message) => void seen.push(message.json().id), { fingerprint });
  await ptk.publish('payouts', { json: { id: 2n ** 60n + 1n } });
  await ptk.settled();
  expect(seen).toEqual([2 ** 60, 2 ** 60, 2n ** 60n + 1n]);
});

test('a typed topic names the fix for an integer that is a bigint only in the publisher', async () => {
  const topic = (await connectedAnew()).topic('ids', { schema: z.object({ id: z.bigint() }) });
  await expect(topic.publish({ id: 5n })).rejects.toThrow('z.coerce.bigint()');
});
