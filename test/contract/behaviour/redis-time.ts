import type { Time } from '../../../src/entry/emulator.ts';
import type { RedisClient } from '../../../src/entry/redis.ts';

const shortenTtl = `local ttl = redis.call('PTTL', KEYS[1]) if ttl > 0 then redis.call('PEXPIRE', KEYS[1], ttl - ARGV[1]) end`;

/**
 * A client whose keys age with manual time. The protocol derives a record's age from its remaining TTL, so before each command this client
 * shortens the key's TTL by the manual time that has passed.
 */
export function inManualTime(redis: RedisClient, time: Time): RedisClient {
  const usedAtMs = new Map<string, number>();
  const age = (key: string) => {
    const passedMs = Math.ceil(time.nowMs() - (usedAtMs.get(key) ?? time.nowMs()));
    usedAtMs.set(key, time.nowMs());
    return passedMs > 0 && redis.eval(shortenTtl, { keys: [key], arguments: [String(passedMs)] });
  };
  const afterAging =
    (method: 'eval' | 'evalSha'): RedisClient['eval'] =>
    async (script, options) => {
      await Promise.all(options.keys.map(age));
      return redis[method](script, options);
    };
  return { isOpen: true, eval: afterAging('eval'), evalSha: afterAging('evalSha') };
}
