import { afterAll, describe, expect } from 'vitest';
import { statement } from '../../../support/clients/targets.ts';
import type { RawPubsub } from '../../support/pubsub-raw.ts';
import {
  codeOf,
  embeddedPubsub,
  pubsubTargets,
  withRawPubsub,
} from '../../support/pubsub-targets.ts';
import {
  avro,
  count,
  type Definition,
  note,
  orderSchema,
  proto,
} from '../support/pubsub-schemas.ts';

const embedded = await embeddedPubsub();
afterAll(embedded.stop);

const noProtobuf = { differs: 'answers UNIMPLEMENTED to Protocol Buffers' };

/** Validates each message and expects `code`. Strings are sent as JSON, and bytes as binary. */
async function expectMessages(
  raw: RawPubsub,
  schema: Definition,
  code: string,
  messages: readonly (string | number[])[],
) {
  for (const one of messages) {
    const request = {
      parent: raw.project,
      schema,
      message: Buffer.from(one),
      encoding: typeof one === 'string' ? 'JSON' : 'BINARY',
    };
    expect([one, await codeOf(raw.call('ValidateMessage', request))]).toEqual([one, code]);
  }
}

describe.each(pubsubTargets(embedded))('Pub/Sub schemas on $name', (target) => {
  statement(
    target,
    113,
    'a schema is created once, read, listed and deleted',
    withRawPubsub(target, async (raw) => {
      const { name, first } = await orderSchema(raw);
      expect(first).toMatch(/^[0-9a-f]{8}$/);
      expect(await codeOf(orderSchema(raw))).toBe('ALREADY_EXISTS');
      expect(await raw.call('GetSchema', { name })).toMatchObject({ name, ...avro(count) });
      expect(await raw.call('GetSchema', { name, view: 'BASIC' })).toMatchObject({
        type: 'AVRO',
        definition: '',
      });
      expect(await raw.call('ListSchemas', { parent: raw.project, view: 'FULL' })).toMatchObject({
        schemas: [avro(count)],
      });
      await raw.call('DeleteSchema', { name });
      expect(await codeOf(raw.call('GetSchema', { name }))).toBe('NOT_FOUND');
      for (const definition of [
        '',
        'words',
        '{"type":"record","fields":[]}',
        avro({ name: 'a', type: 'Unknown' }).definition,
      ]) {
        const schema = { type: 'AVRO', definition };
        expect(await codeOf(raw.call('ValidateSchema', { parent: raw.project, schema }))).toBe(
          'INVALID_ARGUMENT',
        );
        expect(await codeOf(orderSchema(raw, schema))).toBe('INVALID_ARGUMENT');
      }
    }),
  );

  statement(
    target,
    114,
    'revisions are committed, rolled back and deleted; a schema has 1 to 20',
    withRawPubsub(target, async (raw) => {
      const { name, first, commit } = await orderSchema(raw);
      expect(await codeOf(raw.call('DeleteSchemaRevision', { name: `${name}@${first}` }))).toBe(
        'INVALID_ARGUMENT',
      );
      const second = await commit(avro(count, note));
      const { revisionId: third } = await raw.call('RollbackSchema', { name, revisionId: first });
      expect(new Set([first, second, third]).size).toBe(3);
      expect(await raw.call('GetSchema', { name })).toMatchObject({
        revisionId: third,
        ...avro(count),
      });
      expect(await raw.call('GetSchema', { name: `${name}@${second}` })).toMatchObject(
        avro(count, note),
      );
      await raw.call('DeleteSchemaRevision', { name: `${name}@${second}` });
      expect(await codeOf(raw.call('RollbackSchema', { name, revisionId: second }))).toBe(
        'NOT_FOUND',
      );
      for (let held = 2; held < 20; held++) await commit(avro(count));
      expect(await codeOf(commit(avro(count)))).toBe('RESOURCE_EXHAUSTED');
    }),
  );

  statement(
    target,
    114,
    'revisions are listed newest first, without definitions unless asked',
    withRawPubsub(target, async (raw) => {
      const { name, first, commit } = await orderSchema(raw);
      const schemas = [await commit(avro(count, note)), first].map((revisionId) => ({
        revisionId,
        definition: '',
      }));
      expect(await raw.call('ListSchemaRevisions', { name })).toMatchObject({ schemas });
    }),
    { differs: 'lists the oldest first, with definitions' },
  );

  statement(
    target,
    115,
    'an Avro revision must be backward and forward compatible',
    withRawPubsub(target, async (raw) => {
      const { commit } = await orderSchema(raw);
      for (const next of [
        avro({ ...count, type: 'string' }),
        avro(count, { name: 'more', type: 'int' }),
        avro(note),
        proto(''),
      ])
        expect(await codeOf(commit(next))).toBe('INVALID_ARGUMENT');
    }),
    { differs: 'takes any revision' },
  );

  statement(
    target,
    115,
    'a revision in Protocol Buffers adds and removes optional fields alone',
    withRawPubsub(target, async (raw) => {
      const id = 'required int32 id = 1;';
      const { commit } = await orderSchema(
        raw,
        proto(`${id} optional Order next = 2; optional bool old = 3;`, 'proto2'),
      );
      for (const body of [
        '',
        `${id} optional string next = 2;`,
        `${id} repeated Order next = 2;`,
        `${id} required bool more = 4;`,
      ])
        expect(await codeOf(commit(proto(body, 'proto2')))).toBe('INVALID_ARGUMENT');
      await commit(proto(`${id} optional Order next = 2; optional bool more = 4;`, 'proto2'));
    }),
    noProtobuf,
  );

  statement(
    target,
    116,
    'Avro is checked in JSON and binary, with longs of 64 bits',
    withRawPubsub(target, async (raw) => {
      const schema = avro(count, note);
      const largest = [0xfe, ...Array<number>(8).fill(0xff), 1, 0];
      await expectMessages(raw, schema, 'OK', [
        '{"count":9223372036854775807,"note":{"string":"a"}}',
        '{"count":1,"note":null,"more":1}',
        [2, 2, 2, 97],
        largest,
      ]);
      await expectMessages(raw, schema, 'INVALID_ARGUMENT', [
        '{',
        '{"count":1}',
        '{"count":"1","note":null}',
        '{"count":1,"note":"a"}',
        [2],
        [2, 2, 8, 97],
      ]);
    }),
  );

  statement(
    target,
    116,
    'Avro with bytes left over, or more items than bytes, is refused',
    withRawPubsub(target, async (raw) => {
      const schema = avro({
        name: 'lists',
        type: { type: 'map', values: { type: 'array', items: 'int' } },
      });
      await expectMessages(raw, schema, 'OK', [
        '{"lists":{"a":[1]}}',
        [2, 2, 97, 2, 2, 0, 0],
        [2, 2, 97, 1, 2, 2, 0, 0],
      ]);
      await expectMessages(raw, schema, 'INVALID_ARGUMENT', [
        [0, 0],
        [0xfe, 0xff, 0xff, 0xff, 0x7f],
        [2, 1, 0, 0],
        '{"lists":{"a":[1.5]}}',
      ]);
    }),
    { differs: 'takes bytes after the end of a record' },
  );

  statement(
    target,
    117,
    'Protocol Buffers are checked in JSON and binary',
    withRawPubsub(target, async (raw) => {
      const schema =
        proto(`string item_name = 1; repeated uint64 counts = 2; Order next = 3; map<int32, Size> sizes = 4;
      enum Size { SMALL = 0; } oneof paid { bytes token = 5; float cash = 6; }`);
      await expectMessages(raw, schema, 'OK', [
        '{"itemName":"a","counts":[1,"18446744073709551615"],"next":{"item_name":null,"cash":"NaN"},"sizes":{"1":"SMALL"},"token":"YQ=="}',
        [10, 1, 97, 18, 2, 1, 2, 16, 3, 26, 0, 34, 4, 8, 1, 16, 0, 72, 1],
        [],
      ]);
      await expectMessages(raw, schema, 'INVALID_ARGUMENT', [
        '[]',
        '{"other":1}',
        '{"next":{"itemName":1}}',
        '{"counts":[-1]}',
        '{"counts":1}',
        '{"sizes":{"a":0}}',
        '{"sizes":{"1":"BIG"}}',
        '{"token":"","cash":1}',
        '{"token":"?"}',
        [10, 5, 97],
        [10, 1, 0xff],
        [0, 0],
        [26, 1, 10],
        [18, 1, 0x80],
        [...Buffer.from('{"itemName":"a"}')],
      ]);
      await expectMessages(raw, proto('required int32 id = 1;', 'proto2'), 'INVALID_ARGUMENT', [
        '{}',
        [],
      ]);
    }),
    noProtobuf,
  );

  statement(
    target,
    117,
    'a definition has one top-level message and no import',
    withRawPubsub(target, async (raw) => {
      for (const text of [
        '',
        'message A {} message B {}',
        'import "b.proto"; message A {}',
        'message A { B b = 1; }',
        'message A { bool b = 0; }',
      ])
        expect(
          await codeOf(
            orderSchema(raw, { type: 'PROTOCOL_BUFFER', definition: `syntax = "proto3"; ${text}` }),
          ),
        ).toBe('INVALID_ARGUMENT');
    }),
    noProtobuf,
  );

  statement(
    target,
    118,
    'a topic accepts messages that fit an allowed revision, and names the newest match',
    withRawPubsub(target, async (raw) => {
      const { name, first, commit, topicWith } = await orderSchema(raw);
      const second = await commit(avro(count, note));
      const topic = await topicWith({});
      const subscription = await raw.createSubscription('worker', topic);
      expect(await codeOf(raw.publish(topic, ['{"count":0}', 'words']))).toBe('INVALID_ARGUMENT');
      await raw.publish(topic, ['{"count":1}', '{"count":2,"note":null}']);
      expect((await raw.pull(subscription)).map(({ message }) => message.attributes)).toEqual(
        [first, second].map((id) => ({
          googclient_schemaname: name,
          googclient_schemaencoding: 'JSON',
          googclient_schemarevisionid: id,
        })),
      );
      const updateMask = { paths: ['schema_settings.first_revision_id'] };
      await raw.call('UpdateTopic', {
        topic: { name: topic, schemaSettings: { firstRevisionId: second } },
        updateMask,
      });
      expect(await codeOf(raw.publish(topic, ['{"count":1}']))).toBe('INVALID_ARGUMENT');
      await raw.publish(await topicWith({ encoding: 'BINARY' }, 'binary'), ['\x02\x00']);
    }),
  );

  statement(
    target,
    118,
    'a topic needs an encoding, and a schema and revisions that exist',
    withRawPubsub(target, async (raw) => {
      const { name, first, commit, topicWith } = await orderSchema(raw);
      expect(await codeOf(topicWith({ encoding: 'ENCODING_UNSPECIFIED' }))).toBe(
        'INVALID_ARGUMENT',
      );
      expect(await codeOf(topicWith({ schema: `${name}s` }))).toBe('NOT_FOUND');
      expect(await codeOf(topicWith({ lastRevisionId: '00000000' }))).toBe('NOT_FOUND');
      expect(
        await codeOf(
          topicWith({ firstRevisionId: await commit(avro(count)), lastRevisionId: first }),
        ),
      ).toBe('INVALID_ARGUMENT');
    }),
  );

  statement(
    target,
    119,
    'a range outlives the revision that bounds it',
    withRawPubsub(target, async (raw) => {
      const { name, commit, topicWith } = await orderSchema(raw);
      const firstRevisionId = await commit(avro(count));
      await commit(avro(count, note));
      const topic = await topicWith({ firstRevisionId });
      await raw.call('DeleteSchemaRevision', { name: `${name}@${firstRevisionId}` });
      await raw.publish(topic, ['{"count":1,"note":null}']);
      expect(await codeOf(raw.publish(topic, ['{"count":1}']))).toBe('INVALID_ARGUMENT');
    }),
  );

  statement(
    target,
    119,
    'a topic whose schema is deleted takes nothing until its settings change',
    withRawPubsub(target, async (raw) => {
      const { name, topicWith } = await orderSchema(raw);
      const topic = await topicWith({});
      await raw.call('DeleteSchema', { name });
      expect(await raw.call('GetTopic', { topic })).toMatchObject({
        schemaSettings: { schema: '_deleted-schema_' },
      });
      expect(await codeOf(raw.publish(topic, ['{"count":1}']))).toBe('NOT_FOUND');
      await raw.call('UpdateTopic', {
        topic: { name: topic },
        updateMask: { paths: ['schema_settings'] },
      });
      await raw.publish(topic, ['words']);
    }),
  );
});
