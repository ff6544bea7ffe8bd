import { rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findProgram } from './find-program.ts';
import { freePort, runProgram } from './processes.ts';

export type RedisServer = {
  readonly port: number;
  readonly url: string;
  kill(): Promise<void>;
  /** Restarts the server on the same port, without its data. */
  restart(): Promise<void>;
};

/** Starts `redis-server` or `valkey-server` on a free loopback port, with nothing on disk. */
export async function startRedisProcess(
  command: string,
  args: readonly string[] = [],
): Promise<RedisServer> {
  if (!findProgram(command)) throw new Error(`${command} is not on PATH: install that package.`);
  const port = await freePort();
  let begun = Promise.withResolvers<void>();
  // A server that has had a replica leaves a dump in its working directory. A unique file name
  // keeps the next server from loading that dump.
  const file = `ptk-redis-${process.pid}-${port}.rdb`;
  const { kill, restart } = await runProgram({
    name: command,
    command,
    args: [
      '--port',
      String(port),
      '--bind',
      '127.0.0.1',
      '--dir',
      tmpdir(),
      '--dbfilename',
      file,
      '--save',
      '',
      '--appendonly',
      'no',
      ...args,
    ],
    env: {},
    untilReady: () => begun.promise,
    onLine: (line) => line.includes('Ready to accept connections') && begun.resolve(),
  });
  return {
    port,
    url: `redis://127.0.0.1:${port}`,
    async kill() {
      await kill();
      rmSync(join(tmpdir(), file), { force: true });
    },
    restart() {
      begun = Promise.withResolvers<void>();
      return restart();
    },
  };
}
