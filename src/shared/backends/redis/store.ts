import type { DedupRecord } from '../../dedup/decide.ts';
import type { DoneCache } from '../../dedup/two-tier.ts';
import type { KeyStore } from '../store/store.ts';
import type { RedisClient } from './client.ts';
import { duplicatesInRedis } from './duplicates.ts';
import { checkEviction, redisDoneCache, redisRecordStore } from './records.ts';

/**
 * What the toolkit keeps in Redis: dedup records, or a cache of the finished ones in front of the
 * store.
 */
export interface RedisStore extends KeyStore {
  readonly done: DoneCache;
  readonly duplicatesIn: ReturnType<typeof duplicatesInRedis>['read'];
  /** Writes nothing. @throws INVALID_SETTINGS if the server evicts keys; STORE_UNAVAILABLE */
  checkEviction?(): Promise<void>;
}

export function redisStore(client: RedisClient, prefix: string): RedisStore {
  const { keep, read } = duplicatesInRedis(client, prefix);
  return {
    records: redisRecordStore<DedupRecord>(client, `${prefix}ptk:dedup:`),
    done: redisDoneCache(client, `${prefix}ptk:done:`),
    duplicates: keep,
    duplicatesIn: read,
    checkEviction: () => checkEviction(client, `${prefix}ptk:check:probe`),
  };
}
