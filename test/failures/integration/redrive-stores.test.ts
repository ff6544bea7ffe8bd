/** @module-tag redis */
import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, inject, test } from 'vitest';
import { configOf } from '../../../src/runtime/config/config.ts';
import { openRuntime } from '../../../src/runtime/open.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { redisDoneCache, redisRecordStore } from '../../../src/shared/backends/redis/records.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { twoTierRecordStore } from '../../../src/shared/dedup/two-tier.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { newKeyPrefix, newProjectId } from '../../support/data/unique-names.ts';
import { type Backend, startBackend } from '../../support/servers/backend.ts';
import {
  stretchSystemTimeouts,
  patientSystem as system,
} from '../../support/time/patient-system.ts';
import { keyed, withConflict } from '../support/memory-redriving.ts';

let emulator: Backend;

beforeAll(async () => {
  emulator = await startBackend();
});

afterAll(async () => {
  await emulator.close();
});

/** Opens the store as the dedup function does, with separate clients. */
async function consumersStore(kind: string, projectId: string, prefix: string) {
  const db = firestoreClient(emulator.firestore.address, projectId);
  const redis = await createClient({ url: inject('redisUrl') }).connect();
  const truth = firestoreRecordStore<DedupRecord>(db, system.clock, `${prefix}ptk-dedup`);
  const stores = {
    firestore: () => truth,
    redis: () => redisRecordStore<DedupRecord>(redis, `${prefix}ptk:dedup:`),
    'two-tier': () =>
      twoTierRecordStore<DedupRecord>({
        fast: redisDoneCache(redis, `${prefix}ptk:done:`),
        truth,
        system,
        log: silentLog,
      }),
  };
  const close = async () => {
    redis.destroy();
    await db.terminate();
  };
  return { store: stores[kind as keyof typeof stores](), close };
}

describe('redrive on the configured store', () => {
  test.each(['firestore', 'redis', 'two-tier'])(
    '%s runs the new content once, and treats the old content as a duplicate',
    async (STORE) => {
      stretchSystemTimeouts();
      const [projectId, prefix] = [newProjectId(), newKeyPrefix()];
      const consumers = await consumersStore(STORE, projectId, prefix);
      const { ask, deliver, deliverPublished, ran } = await withConflict({
        store: consumers.store,
      });
      const environment = {
        GOOGLE_CLOUD_PROJECT: projectId,
        CONSUMER: 'c',
        SINK: 'topic:none',
        COLLECTION_PREFIX: prefix,
      };
      const variables = {
        ...emulator.env,
        ...environment,
        STORE,
        REDIS_URL: inject('redisUrl'),
        PROBE_TIMEOUT_MS: '60000',
      };
      const opened = openRuntime(configOf('redrive', variables), { log: silentLog });
      expect(await ask('accept-new', { store: await opened.records(), system })).toEqual({
        accepted: 1,
        kept: 0,
        left: 0,
      });
      await opened.close();
      expect(await deliverPublished()).toEqual(['processed']);
      expect(await deliver(keyed('m9', 'old'))).toBe('duplicate');
      expect(ran).toEqual(['old', 'new']);
      await consumers.close();
    },
  );
});
