import { expect, test } from 'vitest';
import { z } from 'zod';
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
