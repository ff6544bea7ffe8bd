import { afterAll, describe, expect } from 'vitest';
import { statement } from '../../../support/clients/targets.ts';
import { refusingAddress } from '../../../support/servers/refusing-port.ts';
import { worker } from '../../support/pubsub-raw.ts';
import {
  codeOf,
  embeddedPubsub,
  pubsubTargets,
  withRawPubsub,
} from '../../support/pubsub-targets.ts';
import { orderSchema } from '../support/pubsub-schemas.ts';

const embedded = await embeddedPubsub();
afterAll(embedded.stop);

const viewer = { role: 'roles/pubsub.viewer', members: ['user:ada@example.com'] };
const nobody = await refusingAddress();
const storage = {
  messageStoragePolicy: { allowedPersistenceRegions: ['us-east1'] },
  kmsKeyName: 'projects/shop/locations/us-east1/keyRings/ring/cryptoKeys/key',
};
const table = { bigqueryConfig: { table: 'shop.data.orders', writeMetadata: true } };
const bucket = {
  cloudStorageConfig: { bucket: 'orders', filenamePrefix: 'paid-', maxBytes: '1000' },
};
const noIam = { differs: 'answers UNIMPLEMENTED' };

describe.each(pubsubTargets(embedded))('Pub/Sub resources on $name', (target) => {
  statement(
    target,
    120,
    'an IAM policy can be read back, and is deleted with its resource',
    withRawPubsub(target, async (raw) => {
      const create = async () => {
        const { topic, subscription } = await worker(raw);
        const { name: snapshot } = await raw.call('CreateSnapshot', {
          name: `${raw.project}/snapshots/kept`,
          subscription,
        });
        return { topic, subscription, snapshot, name: (await orderSchema(raw)).name };
      };
      const names = await create();
      for (const resource of Object.values(names)) {
        await raw.call('SetIamPolicy', { resource, policy: { bindings: [viewer] } });
        expect(await raw.call('GetIamPolicy', { resource })).toMatchObject({
          version: 1,
          bindings: [viewer],
        });
      }
      for (const kind of ['Snapshot', 'Subscription', 'Topic', 'Schema'])
        await raw.call(`Delete${kind}`, names);
      for (const resource of Object.values(names))
        expect(await codeOf(raw.call('GetIamPolicy', { resource }))).toBe('NOT_FOUND');
      for (const resource of Object.values(await create()))
        expect(await raw.call('GetIamPolicy', { resource })).toMatchObject({
          version: 0,
          bindings: [],
        });
    }),
    noIam,
  );

  statement(
    target,
    120,
    'a stale etag and a malformed policy are refused, and every permission is held',
    withRawPubsub(target, async (raw) => {
      const resource = await raw.createTopic('orders');
      const set = (policy: object) => codeOf(raw.call('SetIamPolicy', { resource, policy }));
      const changed = { ...(await raw.call('GetIamPolicy', { resource })), bindings: [viewer] };
      expect([await set(changed), await set(changed)]).toEqual(['OK', 'ABORTED']);
      const condition = { expression: 'true' };
      for (const wrong of [{ role: 'viewer' }, { members: ['ada@example.com'] }, { condition }])
        expect(await set({ bindings: [{ ...viewer, ...wrong }] })).toBe('INVALID_ARGUMENT');
      expect(await set({ version: 3, bindings: [{ ...viewer, condition }] })).toBe('OK');
      const permissions = ['pubsub.topics.publish'];
      expect(await raw.call('TestIamPermissions', { resource, permissions })).toEqual({
        permissions,
      });
      expect(
        await raw.call('TestIamPermissions', { resource: `${resource}-2`, permissions }),
      ).toEqual({ permissions: [] });
      expect(
        await codeOf(raw.call('TestIamPermissions', { resource, permissions: ['pubsub.*'] })),
      ).toBe('INVALID_ARGUMENT');
    }),
    noIam,
  );

  statement(
    target,
    121,
    'ingestion settings are checked, kept and changed',
    withRawPubsub(target, async (raw) => {
      const name = `${raw.project}/topics/orders`;
      const from = (ingestionDataSourceSettings: object | null) => ({
        name,
        ingestionDataSourceSettings,
      });
      const bucket = (id: string) => from({ cloudStorage: { bucket: id, avroFormat: {} } });
      for (const wrong of [{}, { awsKinesis: { streamArn: 'a' } }])
        expect(await codeOf(raw.call('CreateTopic', from(wrong)))).toBe('INVALID_ARGUMENT');
      expect(await raw.call('CreateTopic', bucket('first'))).toMatchObject(bucket('first'));
      for (const topic of [bucket('second'), from(null)]) {
        await raw.call('UpdateTopic', {
          topic,
          updateMask: { paths: ['ingestion_data_source_settings'] },
        });
        expect(await raw.call('GetTopic', { topic: name })).toMatchObject(topic);
      }
    }),
  );

  statement(
    target,
    125,
    'a storage policy, a KMS key and an export to BigQuery or Cloud Storage are kept',
    withRawPubsub(target, async (raw) => {
      const topic = `${raw.project}/topics/orders`;
      await raw.call('CreateTopic', { name: topic, ...storage });
      expect(await raw.call('GetTopic', { topic })).toMatchObject(storage);
      const unrestricted = { name: `${topic}-anywhere`, messageStoragePolicy: {} };
      expect(await raw.call('CreateTopic', unrestricted)).toMatchObject(unrestricted);
      for (const [id, settings] of Object.entries({ table, bucket })) {
        const subscription = await raw.createSubscription(id, topic, settings);
        expect(await raw.call('GetSubscription', { subscription })).toMatchObject(settings);
      }
    }),
  );

  statement(
    target,
    126,
    'a storage policy, a KMS key and an export are changed by their masks, and an empty export is none',
    withRawPubsub(target, async (raw) => {
      const { topic, subscription } = await worker(raw);
      for (const changed of [storage, { messageStoragePolicy: null, kmsKeyName: '' }]) {
        await raw.call('UpdateTopic', {
          topic: { name: topic, ...changed },
          updateMask: { paths: ['message_storage_policy', 'kms_key_name'] },
        });
        expect(await raw.call('GetTopic', { topic })).toMatchObject(changed);
      }
      const updateMask = { paths: ['bigquery_config', 'cloud_storage_config', 'bigtable_config'] };
      const update = (settings: object) =>
        raw.call('UpdateSubscription', {
          subscription: { name: subscription, ...settings },
          updateMask,
        });
      const none = { bigqueryConfig: null, cloudStorageConfig: null, bigtableConfig: null };
      for (const settings of [table, bucket, { bigtableConfig: { table: 'orders' } }])
        expect(await update(settings)).toMatchObject({ ...none, ...settings });
      expect(await update({ ...table, cloudStorageConfig: {} })).toMatchObject({
        ...none,
        bigqueryConfig: { state: 'ACTIVE' },
      });
      expect(await update({ bigqueryConfig: {} })).toMatchObject(none);
    }),
    { differs: 'changes none of them' },
  );

  statement(
    target,
    126,
    'a malformed KMS key or export is refused by name',
    withRawPubsub(target, async (raw) => {
      const topic = await raw.createTopic('orders');
      const refusal = (words: string) => ({ code: 3, details: expect.stringContaining(words) });
      await expect(
        raw.call('CreateTopic', { name: `${topic}-2`, kmsKeyName: 'key' }),
      ).rejects.toMatchObject(refusal('kms_key_name'));
      const inBucket = (settings: object) => ({
        cloudStorageConfig: { bucket: 'orders', ...settings },
      });
      for (const [settings, words] of [
        [{ ...table, ...bucket }, 'bigquery_config and cloud_storage_config'],
        [
          { ...table, pushConfig: { pushEndpoint: `http://${nobody}/` } },
          'push_config and bigquery_config',
        ],
        [{ ...table, enableExactlyOnceDelivery: true }, 'exactly-once'],
        [{ bigqueryConfig: { table: 'orders' } }, 'PROJECT.DATASET.TABLE'],
        [{ bigqueryConfig: { writeMetadata: true } }, 'bigquery_config has no table'],
        [
          { bigqueryConfig: { table: 'a.b.c', useTopicSchema: true, useTableSchema: true } },
          'use_topic_schema',
        ],
        [inBucket({ bucket: 'gs://orders' }), 'gs://'],
        [inBucket({ filenameSuffix: 'a/' }), 'filename_suffix'],
        [inBucket({ maxDuration: { seconds: 59 } }), 'from 60 to 600'],
        [inBucket({ maxBytes: 999 }), 'max_bytes is 999'],
        [inBucket({ maxMessages: 999 }), 'max_messages is 999'],
      ] as const)
        await expect(raw.createSubscription('export', topic, settings)).rejects.toMatchObject(
          refusal(words),
        );
    }),
    { differs: 'accepts any value' },
  );

  statement(
    target,
    122,
    'NOT_FOUND and ALREADY_EXISTS have the same text as on Google Cloud',
    withRawPubsub(target, async (raw) => {
      for (const [kind, field] of [
        ['Topic', 'topic'],
        ['Subscription', 'subscription'],
        ['Snapshot', 'snapshot'],
        ['Schema', 'name'],
      ] as const) {
        const request = { [field]: `${raw.project}/${kind.toLowerCase()}s/none` };
        await expect(raw.call(`Get${kind}`, request)).rejects.toThrow(
          'Resource not found (resource=none).',
        );
      }
      await raw.createTopic('orders');
      await expect(raw.createTopic('orders')).rejects.toThrow(
        'Resource already exists in the project (resource=orders).',
      );
    }),
    { differs: 'has words of its own' },
  );
});
