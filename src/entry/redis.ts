export type { RedisClient, RedisStoreOptions } from '../shared/redis/client.ts';
export { redisClientOptions } from '../shared/redis/client.ts';
export { checkRedis, redisDoneCache, redisRecordStore } from '../shared/redis/records.ts';
