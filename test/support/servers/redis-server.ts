import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { TestProject } from 'vitest/node';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import {
  type RedisServer,
  startRedisProcess,
} from '../../../tools/scripts/servers/redis-process.ts';
import { urlIfMissing } from '../runner/requirements.ts';

declare module 'vitest' {
  interface ProvidedContext {
    redisUrl: string;
  }
}

/** Provides a real Redis for all contract tests: `REDIS_URL`, or a newly started server. */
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

export type { RedisServer };

/** A `redis-server` on a free port that keeps nothing on disk. */
export const startRedisServer = (...args: string[]): Promise<RedisServer> =>
  startRedisProcess('redis-server', args);

export const startValkeyServer = (): Promise<RedisServer> => startRedisProcess('valkey-server');

/**
 * The CA certificate of the TLS test server. It was generated once, is valid until 2124, and covers
 * `localhost` and 127.0.0.1.
 */
export const testAuthority = readFileSync(pemOf('ca'));
/**
 * The CA certificate for a server whose certificate has 127.0.0.1 only in its subject.
 * Memorystore's certificates state their address in the same way.
 */
export const addressAuthority = readFileSync(pemOf('address'));
/**
 * The CA certificate for a server whose certificate has `localhost` but no IP address, like a
 * cluster behind one host name.
 */
export const nameAuthority = readFileSync(pemOf('named'));

type Certificate = 'server' | 'address' | 'named';

/** Starts a server that accepts only TLS, and has one user with a password. */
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
