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
   * Where a consumer has kept its keys, which is empty if unknown, and the Redis key that says so.
   * @param place is recorded unless a place is known
   * @throws STORE_UNAVAILABLE
   */
  keyPlace?(consumer: string, place?: string): Promise<{ place: string; record: string }>;
}

const keyPlaceScript = script(`if ARGV[1]~='' then redis.call('SET',KEYS[1],ARGV[1],'NX') end
return (redis.call('GET',KEYS[1]) or '')..' '..KEYS[1]`);

export function redisStore(client: RedisClient, prefix: string): RedisStore {
  const { keep, read } = duplicatesInRedis(client, prefix);
  return {
    records: redisRecordStore<DedupRecord>(client, `${prefix}ptk:dedup:`),
    done: redisDoneCache(client, `${prefix}ptk:done:`),
    duplicates: keep,
    duplicatesIn: read,
    checkEviction: () => checkEviction(client, `${prefix}ptk:check:probe`),
    async keyPlace(consumer, place = '') {
      const key = `${prefix}ptk:key-place:${consumer}`;
      // The reply has the key, because the client may add a prefix.
      const reply = await scriptsOn(client, 'redisStore').run(keyPlaceScript, key, [place]);
      const end = reply.indexOf(' ');
      return { place: reply.slice(0, end), record: reply.slice(end + 1) };
    },
  };
}
