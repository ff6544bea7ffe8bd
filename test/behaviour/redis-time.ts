import type { Time } from '../../src/entry/emulator.ts';
import type { RedisClient } from '../../src/entry/redis.ts';

/**
 * A Lua script that shortens a key's TTL by the time since the key's last use. That time is kept in
 * Redis too, so that processes share it.
 */
const shortenTtl = `
  local passed = ARGV[1] - (redis.call('GET', KEYS[2]) or ARGV[1])
  redis.call('SET', KEYS[2], ARGV[1], 'EX', 3600)
  local ttl = redis.call('PTTL', KEYS[1])
  if ttl > 0 and passed > 0 then redis.call('PEXPIRE', KEYS[1], ttl - passed) end`;

/**
 * A Redis client whose keys age with the test's manual clock. The toolkit derives a record's age
 * from its remaining TTL, so before each command this client shortens the key's TTL by the time
 * that has passed on that clock.
 */
export function inManualTime(redis: RedisClient, time: Time): RedisClient {
  const age = (key: string) =>
    redis.eval(shortenTtl, {
      keys: [key, `used-at:${key}`],
      arguments: [String(Math.ceil(time.nowMs()))],
    });
  const afterAging =
    (method: 'eval' | 'evalSha'): RedisClient['eval'] =>
    async (script, options) => {
      await Promise.all(options.keys.map(age));
      return redis[method](script, options);
    };
  return { isOpen: true, eval: afterAging('eval'), evalSha: afterAging('evalSha') };
}
