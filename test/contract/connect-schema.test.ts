import { expect, test } from 'vitest';
import { connections, recorder } from '../support/connected.ts';

const { connectedAnew } = connections();

/** A topic that takes only numbers, and a subscriber whose sweeps close no gap within the test. */
async function withSchema() {
  const ptk = await connectedAnew();
  await ptk.pubsub.createSchema('reading', 'AVRO', JSON.stringify({ type: 'record', name: 'R', fields: [{ name: 'value', type: 'int' }] }));
  const schema = `projects/${ptk.projectId}/schemas/reading`;
  await ptk.pubsub.createTopic({ name: 'readings', schemaSettings: { schema, encoding: 'JSON' } });
  const { got, handle, until } = recorder();
  await ptk.subscribe('readings', handle, { fifo: { gapTimeoutMs: 3_600_000 } });
  const publish = (value: unknown) => ptk.publish('readings', { key: `k${value}`, stream: 's', json: { value } });
  return { ptk, publish, until, values: () => got.map((text) => JSON.parse(text).value) };
}

test('a message of a stream that breaks the schema fails its publish and holds nothing up, also as the first of its stream', async () => {
  const { publish, until, values } = await withSchema();
  await expect(publish('zero')).rejects.toMatchObject({ code: 'REFUSED' });
  await publish(1);
  await until(1);
  for (const value of ['two', 'three']) await expect(publish(value)).rejects.toMatchObject({ code: 'REFUSED' });
  await publish(4);
  await until(2);
  expect(values()).toEqual([1, 4]);
});

test('a message of a list that breaks the schema fails the publish, and the others are handled', async () => {
  const { ptk, until, values } = await withSchema();
  const list = [1, 'two', 3].map((value) => ({ json: { value } }));
  await expect(ptk.publish('readings', list)).rejects.toMatchObject({ code: 'REFUSED' });
  await until(2);
  expect(values().sort()).toEqual([1, 3]);
});
