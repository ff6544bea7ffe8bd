import type { RawPubsub } from '../../support/pubsub-raw.ts';

export type Definition = { readonly type: string; readonly definition: string };

export const avro = (...fields: object[]): Definition => ({
  type: 'AVRO',
  definition: JSON.stringify({ type: 'record', name: 'Order', fields }),
});
export const proto = (body: string, syntax = 'proto3'): Definition => ({
  type: 'PROTOCOL_BUFFER',
  definition: `syntax = "${syntax}"; package shop; message Order { ${body} }`,
});

export const count = { name: 'count', type: 'long' };
export const note = { name: 'note', type: ['null', 'string'], default: null };

/** Creates a schema, and returns its first revision id and helpers for using the schema. */
export async function orderSchema(raw: RawPubsub, schema = avro(count)) {
  const { name = '', revisionId: first } = await raw.call('CreateSchema', {
    parent: raw.project,
    schemaId: 'order',
    schema,
  });
  return {
    name,
    first,
    commit: async (next: Definition) =>
      (await raw.call('CommitSchema', { name, schema: { name, ...next } })).revisionId,
    async topicWith(settings: object, id = 'orders') {
      const topic = `${raw.project}/topics/${id}`;
      await raw.call('CreateTopic', {
        name: topic,
        schemaSettings: { schema: name, encoding: 'JSON', ...settings },
      });
      return topic;
    },
  };
}
