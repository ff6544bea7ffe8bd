import type { Firestore } from '@google-cloud/firestore';
import { createClient } from 'redis';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import { system } from '../../../src/shared/core/time.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { twoTierRecordStore } from '../../../src/shared/dedup/two-tier.ts';
import { firestoreRecordStore } from '../../../src/shared/firestore/records.ts';
import { redisDoneCache, redisRecordStore } from '../../../src/shared/redis/records.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { hangMs } from '../../support/until.ts';
import type { RedisUrls, Setup } from './plan.ts';
import { type StopAt, stoppingTruth } from './stops.ts';

export const collection = 'ptk-dedup';
const redisPrefix = 'ptk:dedup:';
/**
 * The most that is allowed. A call that takes longer goes on without Redis, with the same result.
 */
const fastTimeoutMs = 10_000;

/**
 * Redis has no manual time, but a record's age there is the part of its time to live that has
 * passed. Shortening the rest ages it.
 */
const ageScript = `for _, key in ipairs(redis.call('KEYS', ARGV[1])) do
  redis.call('PEXPIRE', key, redis.call('PTTL', key) - ARGV[2])
end`;

export type Stores = {
  storeOf(setup: Setup, stopAt: StopAt): Promise<RecordStore<DedupRecord>>;
  /** The one that decides. */
  truthOf(setup: Setup): Promise<RecordStore<DedupRecord>>;
  /** Makes every record in the Redis without faults older, all at once, and keeps its version. */
  ageRedis(ms: number): Promise<void>;
  close(): void;
};

/** The stores of each setup; a Redis is connected when it is first asked for. */
export function createStores(db: Firestore, redisUrls: RedisUrls): Stores {
  const firestore = firestoreRecordStore<DedupRecord>(db, system.clock, collection);
  const clients = new Map<string, ReturnType<typeof connect>>();
  const redisOf = (setup: Setup) => {
    const [, fault = 'sound'] = /^\w+ (.*)$/.exec(setup) ?? [];
    const url = redisUrls[fault as keyof RedisUrls];
    const client = clients.get(url) ?? connect(url);
    clients.set(url, client);
    return client;
  };
  const truthOf = async (setup: Setup) =>
    setup.startsWith('redis')
      ? redisRecordStore<DedupRecord>(await redisOf(setup), redisPrefix, { patienceMs: hangMs })
      : firestore;
  return {
    async storeOf(setup, stopAt) {
      if (!setup.startsWith('twoTier')) return truthOf(setup);
      const fast = redisDoneCache(await redisOf(setup), 'ptk:done:');
      return twoTierRecordStore({
        fast,
        truth: stoppingTruth(firestore, stopAt),
        system,
        log: silentLog,
        fastTimeoutMs,
      });
    },
    truthOf,
    async ageRedis(ms) {
      const client = (await redisOf('redis')).withCommandOptions({ timeout: hangMs });
      await client.eval(ageScript, { arguments: [`${redisPrefix}*`, String(ms)] });
    },
    close() {
      for (const client of clients.values())
        client.then((connected) => connected.destroy()).catch(() => {});
    },
  };
}

const connect = (url: string) =>
  createClient({ url })
    // Without a listener a broken connection would end the process.
    .on('error', () => undefined)
    .connect();
