import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, inject, test } from 'vitest';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { redisDoneCache, redisRecordStore } from '../../../src/shared/backends/redis/records.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { checkStore } from '../../../src/shared/dedup/store-check.ts';
import { twoTierRecordStore } from '../../../src/shared/dedup/two-tier.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { newKeyPrefix } from '../../support/data/unique-names.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { faultyStore, silentStore } from '../../support/fakes/faulty-store.ts';
import { manualSystem } from '../../support/time/manual-system.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

type Store = RecordStore<DedupRecord>;
const db = (await firestoreDatabases()).open().client();
let client: Awaited<ReturnType<typeof connect>>;
const connect = () => createClient({ url: inject('redisUrl') }).connect();
const memory = (): Store => memoryRecordStore(system.clock);

function testPassing(stores: Record<string, () => Store>): void {
  test.each(Object.entries(stores))('%s passes, every time', async (_, open) => {
    const store = open();
    await checkStore(store, system);
    await checkStore(store, system);
  });
}

describe('checkStore on Redis', { tags: 'redis' }, () => {
  beforeAll(async () => {
    client = await connect();
  });
  afterAll(() => client.close());
  testPassing({
    redis: () => redisRecordStore(client, newKeyPrefix()),
    'two tiers': () =>
      twoTierRecordStore({
        fast: redisDoneCache(client, newKeyPrefix()),
        truth: memory(),
        system,
        log: silentLog,
      }),
  });
});

describe('checkStore', () => {
  testPassing({
    memory,
    firestore: () => firestoreRecordStore(db, system.clock, 'ptk-dedup'),
    'a store that reports its own claim as a conflict': () =>
      faultyStore(memory(), ['own-conflict']),
  });

  const versionOf = async (store: Store, key: string) =>
    (await store.get(key))?.version ?? 'absent';
  /** Faulty stores, each of which violates one guarantee of the store interface. */
  const broken: [string, (store: Store) => Partial<Store>][] = [
    [
      'a key that nobody has used cannot be claimed',
      () => ({ put: async () => ({ conflict: undefined }) }),
    ],
    [
      // Simulates a client that ignores unknown options.
      'a claimed key was claimed again',
      (store) => ({
        put: async (key, record, _, keepMs) =>
          store.put(key, record, await versionOf(store, key), keepMs),
      }),
    ],
    [
      'a conflicting claim did not return the stored record',
      (store) => ({
        async put(...args) {
          const result = await store.put(...args);
          return 'version' in result ? result : { conflict: undefined };
        },
      }),
    ],
    [
      'its clock reads 5 just after a write at 10',
      (store) => ({
        async put(...args) {
          const result = await store.put(...args);
          return 'version' in result || !result.conflict
            ? result
            : { conflict: { ...result.conflict, writtenAtMs: 10, nowMs: 5 } };
        },
      }),
    ],
    [
      'a write with the stored version was refused',
      (store) => ({
        put: async (key, record, expected, keepMs) =>
          store.put(key, record, expected === 'absent' ? expected : 'none', keepMs),
      }),
    ],
    [
      'a write with a stale version was accepted',
      (store) => ({
        put: async (key, record, expected, keepMs) =>
          store.put(
            key,
            record,
            expected === 'absent' ? expected : await versionOf(store, key),
            keepMs,
          ),
      }),
    ],
    ['a read does not show the last write', () => ({ get: async () => undefined })],
  ];
  test.each(broken)('finds that %s', async (fault, breakIt) => {
    const store = memory();
    const check = checkStore({ ...store, ...breakIt(store) }, system);
    await expect(check).rejects.toMatchObject({
      code: 'INVALID_SETTINGS',
      message: `the record store fails its check: ${fault}`,
    });
  });

  test('a store that is down, or never answers, is STORE_UNAVAILABLE', async () => {
    await expect(checkStore(faultyStore(memory(), ['failed']), system)).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
    });
    const machine = manualSystem();
    const silent = expect(checkStore(silentStore(), machine)).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
    });
    await machine.time.advance(10_000);
    await silent;
  });
});
