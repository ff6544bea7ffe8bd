import { readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { TestProject } from 'vitest/node';
import { findProgram } from '../../../tools/scripts/servers/find-program.ts';
import { freePort, runProgram } from '../../../tools/scripts/servers/processes.ts';
import { urlIfMissing } from '../runner/requirements.ts';

declare module 'vitest' {
  interface ProvidedContext {
    redisUrl: string;
  }
}

/** A real Redis for all contract tests: `REDIS_URL`, or a server of our own. */
export default async function setup(project: TestProject): Promise<() => Promise<void>> {
  const url = process.env.REDIS_URL || urlIfMissing('redis');
  if (url) {
    project.provide('redisUrl', url);
    return async () => {};
  }
  const server = await startRedisServer();
  project.provide('redisUrl', server.url);
  return server.kill;
}

export type RedisServer = {
  readonly port: number;
  readonly url: string;
  kill(): Promise<void>;
  /** Begins again on the same port, with nothing stored. */
  restart(): Promise<void>;
};

/** A `redis-server` on a free port that keeps nothing on disk. */
export const startRedisServer = (...args: string[]): Promise<RedisServer> =>
  start('redis-server', args);

export const startValkeyServer = (): Promise<RedisServer> => start('valkey-server', []);

/**
 * What a client must trust of a server with TLS: made once, valid until 2124, for `localhost` and
 * 127.0.0.1.
 */
export const testAuthority = readFileSync(pemOf('ca'));
/**
 * Trusted of a server whose certificate says 127.0.0.1 in its subject alone, as those of
 * Memorystore say their address.
 */
export const addressAuthority = readFileSync(pemOf('address'));
/**
 * Trusted of a server whose certificate says `localhost` and no address, as that of a cluster
 * behind one name.
 */
export const nameAuthority = readFileSync(pemOf('named'));

type Certificate = 'server' | 'address' | 'named';

/** A server that takes TLS alone, and one user with a password. */
export async function startSecureRedisServer(
  user: string,
  password: string,
  certificate: Certificate = 'server',
  ...args: string[]
): Promise<RedisServer> {
  const port = await freePort();
  const authority = pemOf(certificate === 'server' ? 'ca' : certificate);
  const identity = [
    '--tls-cert-file',
    pemOf(certificate),
    '--tls-key-file',
    pemOf(`${certificate}-key`),
    '--tls-ca-cert-file',
    authority,
  ];
  const tls = [...identity, '--tls-auth-clients', 'no'];
  const nobodyElse = user === 'default' ? [] : ['--user', 'default', 'off'];
  const access = ['--user', user, 'on', `>${password}`, '~*', '+@all', ...nobodyElse];
  const server = await startRedisServer(
    '--port',
    '0',
    '--tls-port',
    String(port),
    ...tls,
    ...access,
    ...args,
  );
  return {
    ...server,
    port,
    url: `rediss://${user}:${encodeURIComponent(password)}@localhost:${port}`,
  };
}

function pemOf(name: 'ca' | Certificate | `${Certificate}-key`): string {
  return fileURLToPath(new URL(`redis-tls/${name}.pem`, import.meta.url));
}

async function start(command: string, args: readonly string[]): Promise<RedisServer> {
  if (!findProgram(command)) throw new Error(`${command} is not on PATH: install that package.`);
  const port = await freePort();
  let begun = Promise.withResolvers<void>();
  // A server that has had a replica leaves its data where it ran, and the next one there would
  // begin with it.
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
