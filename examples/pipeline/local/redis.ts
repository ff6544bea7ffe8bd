import { findProgram } from '../../../tools/scripts/servers/find-program.ts';
import {
  type RedisServer,
  startRedisProcess,
} from '../../../tools/scripts/servers/redis-process.ts';

const missing = `--dedup redis needs the program redis-server or valkey-server, and neither is on PATH.
Install Redis, and run the command again. The example starts and stops a server of its own.
  Debian, Ubuntu:  sudo apt install redis-server
  macOS:           brew install redis
Or omit --dedup redis to use the Firestore emulator, which needs no installation.`;

/** An empty server, because the keys of an earlier run would make every message a duplicate. */
export function startRedis(): Promise<RedisServer> {
  const program = ['redis-server', 'valkey-server'].find((name) => findProgram(name));
  if (!program) throw new Error(missing);
  return startRedisProcess(program);
}

/** The number of message keys that the consumer `ptk-dedup` has stored. */
export async function countKeys({ url }: RedisServer): Promise<number> {
  const { createClient } = await import('redis');
  const client = await createClient({ url }).connect();
  const keys = await client.keys('ptk:dedup:ptk-dedup:*').finally(() => client.destroy());
  return keys.length;
}
