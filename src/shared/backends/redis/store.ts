import type { DedupRecord } from '../../dedup/decide.ts';
import type { DoneCache } from '../../dedup/two-tier.ts';
import type { KeyStore } from '../store/store.ts';
import { type RedisClient, script, scriptsOn } from './client.ts';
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
  /**
   * Records that a consumer keeps its keys only in Redis, if it does.
   * @returns the Redis key of that record, or an empty string if there is none
   * @throws STORE_UNAVAILABLE
   */
  keyPlace?(consumer: string, isRedis: boolean): Promise<string>;
}

const keyPlaceScript = script(`if ARGV[1]=='true' then redis.call('SET',KEYS[1],'redis') end
return redis.call('GET',KEYS[1])=='redis' and KEYS[1] or ''`);

export function redisStore(client: RedisClient, prefix: string): RedisStore {
  const { keep, read } = duplicatesInRedis(client, prefix);
  return {
    records: redisRecordStore<DedupRecord>(client, `${prefix}ptk:dedup:`),
    done: redisDoneCache(client, `${prefix}ptk:done:`),
    duplicates: keep,
    duplicatesIn: read,
    checkEviction: () => checkEviction(client, `${prefix}ptk:check:probe`),
    keyPlace: (consumer, isRedis) =>
      scriptsOn(client, 'redisStore').run(keyPlaceScript, `${prefix}ptk:key-place:${consumer}`, [
        String(isRedis),
      ]),
  };
}
