import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, inject, test } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import type { RedisClient } from '../../../src/shared/backends/redis/client.ts';
import { redisRecordStore } from '../../../src/shared/backends/redis/records.ts';
import { hash } from '../../../src/shared/core/message.ts';
import type { Log, RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { createIdempotent } from '../../../src/shared/dedup/idempotent.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { dedupRecord } from '../../support/data/dedup-records.ts';
import { newKeyPrefix } from '../../support/data/unique-names.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import {
  firestoreKeyStores,
  transactionalDedup,
} from '../../support/setups/transactional-dedup.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const db = databases.open().client();
const secret = 'payload-1234';
const context = () => ({ signal: new AbortController().signal });
const keyed = (key: string) => testMessage({ attributes: { 'ptk-key': key } });
const ended = (changes: object = {}) => ({
  ...dedupRecord({ state: 'done', rev: 1, runId: 'r', result: secret }),
  ...changes,
});

/**
 * Expects the message to fail without retries, and to be neither acked nor run. The error must
 * describe the invalid record without revealing its content.
 */
async function expectUnreadable(
  store: RecordStore<DedupRecord>,
  key: string,
  named: string,
): Promise<void> {
  const reasons: unknown[] = [];
  const log: Log = {
    ...silentLog,
    warn: (fields) => void reasons.push((fields as { reason?: unknown }).reason),
  };
  let runs = 0;
  const work = async () => {
    runs += 1;
  };
  const parts = { consumer: 'c', store, system, log, options: { storeTimeoutMs: 60_000 } };
  expect(await createDedup(parts)(work)(keyed(key), context())).toMatchObject({
    kind: 'nack',
    reason: 'storeUnavailable',
  });
  expect(runs).toBe(0);
  expect(String(reasons)).toContain(named);
  expect(String(reasons)).not.toContain(secret);
  await expect(createIdempotent(parts)(key, work)).rejects.toMatchObject({
    code: 'RECORD_UNREADABLE',
  });
  expect(runs).toBe(0);
}

describe('a Redis key that holds no valid record', { tags: 'redis' }, () => {
  let client: Awaited<ReturnType<typeof connect>>;
  const connect = () => createClient({ url: inject('redisUrl') }).connect();
  const prefix = newKeyPrefix();
  const nameOf = (key: string) => `${prefix}c:${hash(key)}`;
  beforeAll(async () => {
    client = await connect();
  });
  afterAll(() => client.close());

  const value = (record: unknown, version = '1.r') =>
    `${version}\n1769853000123\n${JSON.stringify(record)}`;
  test.each([
    ['a text', secret],
    ['an empty text', ''],
    ['the word for nothing', 'absent'],
    ['a number', '1769853000123'],
    ['lines', `1.r\n${secret}\n`],
    ['JSON without a version', JSON.stringify(ended())],
    ['an invalid timestamp', `1.r\nnow\n${JSON.stringify(ended())}`],
    ['a record that is an array', value([ended()])],
    ['a record that is a number', value(1)],
    ['a record of other fields', value({ [secret]: 1 })],
    ['a record of another version than its line', value(ended(), '2.r')],
    ['a rev that is no number', value(ended({ rev: '1' }))],
    ['an older format', value(ended({ v: 0 }))],
    ['a newer format', value(ended({ v: 2 }))],
    ['a state that nobody knows', value(ended({ state: 'paused' }))],
  ])('%s: the message is neither acked nor run, and the key is unchanged', async (name, text) => {
    await client.set(nameOf(name), text);
    await expectUnreadable(redisRecordStore(client, prefix), name, hash(name));
    expect(await client.get(nameOf(name))).toBe(text);
    await client.del(nameOf(name));
  });

  test('a list is unreadable, and the error names its type', async () => {
    await client.lPush(nameOf('list'), secret);
    await expectUnreadable(
      redisRecordStore(client, prefix),
      'list',
      `${nameOf('list')} holds a list`,
    );
    await expect(redisRecordStore(client, prefix).get(`c~${hash('list')}`)).rejects.toMatchObject({
      code: 'RECORD_UNREADABLE',
    });
    await client.del(nameOf('list'));
  });
});

test.each([
  "OOM command not allowed when used memory > 'maxmemory'.",
  'LOADING Redis is loading the dataset in memory',
  "READONLY You can't write against a read only replica.",
  'CLUSTERDOWN Hash slot not served',
  'NOAUTH Authentication required.',
  'BUSY Redis is busy running a script.',
  'connect ECONNREFUSED 127.0.0.1:6379',
])('the Redis error "%s" is retryable', async (text) => {
  const refuse = async () => {
    throw new Error(text);
  };
  const client: RedisClient = { isOpen: true, eval: refuse, evalSha: refuse };
  const claim = redisRecordStore(client, 'ptk:dedup:').put('k', ended(), 'absent', 1_000);
  await expect(claim).rejects.toMatchObject({
    code: 'STORE_UNAVAILABLE',
    message: `Redis: ${text}`,
  });
});

describe('a record that Firestore cannot store', () => {
  const store = firestoreRecordStore<DedupRecord>(db, system.clock, 'ptk-refused');
  test.each<[string, object]>([
    ['over 1 MiB', { result: 'x'.repeat(1_048_577) }],
    ['with an instant before the year 1', { firstSeenAtMs: -62_135_596_800_001 }],
    ['with an instant after the year 9999', { firstSeenAtMs: 253_402_300_800_000 }],
    ['with a field that is undefined', { result: undefined }],
  ])('%s is rejected permanently', async (name, changes) => {
    await expect(store.put(name, ended(changes), 'absent', 'forever')).rejects.toMatchObject({
      code: 'REFUSED',
    });
    const { version } = (await store.put(name, ended(), 'absent', 'forever')) as {
      version: string;
    };
    await expect(store.put(name, ended(changes), version, 'forever')).rejects.toMatchObject({
      code: 'REFUSED',
    });
  });

  test('a closed client gives a retryable error, not a permanent rejection', async () => {
    const closed = databases.open().client();
    await closed.terminate();
    const put = firestoreRecordStore<DedupRecord>(closed, system.clock, 'ptk-refused').put(
      'k',
      ended(),
      'absent',
      'forever',
    );
    await expect(put).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
  });
});

describe('a document that is not a valid record', () => {
  const documents: [string, object][] = [
    ['no fields', {}],
    ['other fields', { name: secret }],
    ['a rev that is text', ended({ rev: '1' })],
    ['a run id that is a number', ended({ runId: 5 })],
    ['an older format', ended({ v: 0 })],
    ['a newer format', ended({ v: 2 })],
    ['a lease that is text', ended({ leaseMs: '500' })],
    ['a state that nobody knows', ended({ state: 'paused' })],
  ];

  test.each(documents)(
    '%s: the message is neither acked nor run, and the document is unchanged',
    async (name, fields) => {
      const document = db.collection('ptk-dedup').doc(`c~${hash(name)}`);
      await document.set(fields);
      await expectUnreadable(firestoreRecordStore(db, system.clock, 'ptk-dedup'), name, hash(name));
      expect((await document.get()).data()).toEqual(fields);
    },
  );

  test.each(documents.slice(0, 4))(
    '%s: the read error names the document',
    async (name, fields) => {
      await db.collection('ptk-other').doc(name).set(fields);
      const read = firestoreRecordStore(db, system.clock, 'ptk-other').get(name);
      await expect(read).rejects.toMatchObject({
        code: 'RECORD_UNREADABLE',
        message: expect.stringContaining(`ptk-other/${name}`),
      });
      await expect(read).rejects.not.toThrow(secret);
    },
  );

  test.each(documents)(
    '%s: a transactional handler runs nothing and acks nothing',
    async (name, fields) => {
      const document = db.collection('ptk-dedup').doc(`transactional~${hash(name)}`);
      await document.set(fields);
      let runs = 0;
      const store = firestoreKeyStores(db, system.clock);
      const deliver = transactionalDedup({
        consumer: 'transactional',
        ...store,
        system,
        log: silentLog,
      })(async () => {
        runs += 1;
      });
      expect(await deliver(keyed(name), context())).toMatchObject({
        kind: 'nack',
        reason: 'storeUnavailable',
      });
      expect(runs).toBe(0);
      expect((await document.get()).data()).toEqual(fields);
    },
  );
});
