import { expect, test, vi } from 'vitest';
import type { ConnectOptions } from '../../../src/connect/api.ts';
import type { Outgoing } from '../../../src/runtime/context/message.ts';
import { numberings } from '../../support/databases/database-under-test.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, recorder } from '../../support/setups/connected.ts';
import { hangMs } from '../../support/time/until.ts';

const { connectedAnew, waitingKeys } = connections();

const definitionOf = (...more: object[]) =>
  JSON.stringify({ type: 'record', name: 'R', fields: [{ name: 'value', type: 'int' }, ...more] });
const refused = { code: 'REFUSED' };
const reading = (value: unknown, more?: Outgoing): Outgoing => ({
  key: `k${value}`,
  stream: 's',
  json: { value },
  ...more,
});

/**
 * Creates a topic whose schema accepts only numbers, and a subscriber. By default, the subscriber's
 * periodic check for missing messages does not skip any during the test.
 */
async function withSchema(
  options?: ConnectOptions,
  fifo: object = { gapTimeoutMs: 3_600_000 },
  pull = {},
) {
  const log = { debug() {}, info() {}, warn: vi.fn(), error() {} };
  const ptk = await connectedAnew({ log, ...options });
  await ptk.pubsub.createSchema('reading', 'AVRO', definitionOf());
  const schema = `projects/${ptk.projectId}/schemas/reading`;
  await ptk.pubsub.createTopic({ name: 'readings', schemaSettings: { schema, encoding: 'JSON' } });
  const { got, handle, until } = recorder();
  await ptk.subscribe('readings', handle, { fifo, pull });
  return {
    ptk,
    schema,
    until,
    publish: (value: unknown, more?: Outgoing) => ptk.publish('readings', reading(value, more)),
    commit: (...messages: Outgoing[]) =>
      userData(ptk).transaction((transaction) =>
        ptk.publish('readings', messages, { transaction }),
      ),
    values: () => got.map((text) => JSON.parse(text).value),
    warnings: (pattern: RegExp) => log.warn.mock.calls.filter(([, text]) => pattern.test(text)),
  };
}

test.each(numberings)(
  'a message of a stream that breaks the schema fails its publish and holds nothing up, also as the first of its stream: %s',
  async (numbering) => {
    const { publish, until, values } = await withSchema({ numbering });
    await expect(publish('zero')).rejects.toMatchObject(refused);
    await publish(1);
    await until(1);
    for (const value of ['two', 'three'])
      await expect(publish(value)).rejects.toMatchObject(refused);
    await publish(4);
    await until(2);
    expect(values()).toEqual([1, 4]);
  },
);

test.each([{ stream: undefined }, {}, { delayMs: 1 }])(
  'in a transaction it fails its publish, and uses up no key: %j',
  async (more) => {
    const { commit, until, values } = await withSchema();
    await expect(commit(reading(1, more), reading('two', more))).rejects.toMatchObject(refused);
    await commit(reading('two', { ...more, json: { value: 2 } }));
    await until(1);
    expect(values()).toEqual([2]);
  },
);

test('a delayed message of a stream fails its publish before it has a sequence number; the rest of its list is published', async () => {
  const { ptk, until, values } = await withSchema();
  const list = [reading(1, { delayMs: 1 }), reading('two', { delayMs: 1 }), reading(3)];
  await expect(ptk.publish('readings', list)).rejects.toMatchObject(refused);
  await until(2);
  expect(values()).toEqual([1, 3]);
});

test('a delayed message without a stream is warned about, and is a dead letter when it is due', async () => {
  const { ptk, publish, warnings } = await withSchema();
  await publish('one', { stream: undefined, delayMs: 1 });
  expect(warnings(/does not fit the schema/)).toHaveLength(1);
  await expect.poll(() => ptk.deadLetters.count(), { timeout: hangMs }).toBe(1);
});

test('a delayed message that is refused when due reaches the dead-letter subscription that connect creates', async () => {
  const { publish } = await withSchema();
  await publish('one', { stream: undefined, delayMs: 1 });
  await expect.poll(() => waitingKeys('dead-letters'), { timeout: hangMs }).toEqual(['kone']);
});

test('a message may fit any revision that the topic allows, also one that is newer than the last look-up', async () => {
  const { ptk, schema: name, commit, until } = await withSchema();
  await commit(reading(1));
  const definition = definitionOf({ name: 'unit', type: 'string', default: '' });
  await (await ptk.pubsub.getSchemaClient()).commitSchema({
    name,
    schema: { name, type: 'AVRO', definition },
  });
  await commit(reading(2, { json: { value: 2, unit: 'm' } }));
  await commit(reading(3));
  await until(3);
});

test('messages are no longer validated after the schema is removed from the topic', async () => {
  const { ptk, commit, until } = await withSchema();
  await commit(reading(1));
  await ptk.pubsub.topic('readings').setMetadata({ schemaSettings: null });
  await commit(reading('two'));
  await until(2);
});

test('without the permission it warns once, and a delayed message that is refused when due does not stop its stream', async () => {
  const quick = { holdMs: 1, gapTimeoutMs: 1_000, sweepAfterMs: 1_000 };
  const { ptk, publish, until, values, warnings } = await withSchema({}, quick, {
    sweepEveryMs: 1_000,
  });
  vi.spyOn(await ptk.pubsub.getSchemaClient(), 'listSchemaRevisions').mockRejectedValue(
    Object.assign(new Error('denied'), { code: 7 }),
  );
  await publish(1, { delayMs: 1 });
  await publish('two', { delayMs: 1 });
  await publish(3);
  await until(2);
  expect(values()).toEqual([1, 3]);
  expect(warnings(/roles\/pubsub.viewer/)).toHaveLength(1);
});

test('the schema is read once for any number of valid messages, and five times a minute for invalid ones', async () => {
  const { ptk, commit } = await withSchema();
  const client = await ptk.pubsub.getSchemaClient();
  const reads = vi.spyOn(client, 'listSchemaRevisions');
  const validations = vi.spyOn(client, 'validateMessage');
  for (const value of [1, 2, 3]) await commit(reading(value));
  expect(reads).toHaveBeenCalledOnce();
  for (const value of 'abcdefghijkl')
    await expect(commit(reading(value))).rejects.toMatchObject(refused);
  // The limit is five reads a minute, and a slow test run may extend into a second minute.
  expect(reads.mock.calls.length).toBeLessThanOrEqual(10);
  expect(validations).not.toHaveBeenCalled();
});

test('a revision that cannot be read rejects nothing, and is warned about once', async () => {
  const { ptk, commit, warnings } = await withSchema();
  const revisions = [
    { revisionId: 'b', type: 'AVRO', definition: definitionOf() },
    { revisionId: 'a', type: 'AVRO', definition: '{"type":"of-a-later-version"}' },
  ];
  vi.spyOn(await ptk.pubsub.getSchemaClient(), 'listSchemaRevisions').mockResolvedValue([
    revisions,
  ] as never);
  for (const value of [1, 'two']) await commit(reading(value));
  expect(warnings(/cannot read the schema/)).toHaveLength(1);
});

test('a topic without a schema costs no call', async () => {
  const ptk = await connectedAnew();
  await ptk.publish('orders', { text: 'creates the topic' });
  const spies = [vi.spyOn(ptk.pubsub, 'getSchemaClient'), vi.spyOn(ptk.pubsub, 'topic')];
  await userData(ptk).transaction((transaction) =>
    ptk.publish('orders', reading(1), { transaction }),
  );
  for (const spy of spies) expect(spy).not.toHaveBeenCalled();
});

test('a message of a list that breaks the schema fails the publish, and the others are handled', async () => {
  const { ptk, until, values } = await withSchema();
  const list = [1, 'two', 3].map((value) => ({ json: { value } }));
  await expect(ptk.publish('readings', list)).rejects.toMatchObject({ code: 'REFUSED' });
  await until(2);
  expect(values().sort()).toEqual([1, 3]);
});
