import { createClient } from 'redis';
import { redisClientOptions } from '../../../src/entry/redis.ts';

/**
 * A client with the toolkit's options. It reports a ping that `destroy` cuts short as an `error`
 * event, which must have a listener.
 */
export const connectedRedis = (url: string, options: { readonly pingInterval?: number } = {}) =>
  createClient(redisClientOptions({ url, ...options }))
    .on('error', () => {})
    .connect();
