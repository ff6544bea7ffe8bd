import { spawn } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { findProgram } from '../../../tools/scripts/servers/find-program.ts';
import { onExit } from '../../../tools/scripts/servers/on-exit.ts';
import { unprivileged } from '../../../tools/scripts/servers/postgres-server.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';

export type PgBouncer = { readonly url: string; stop(): Promise<void> };

/** PgBouncer in transaction mode on a free loopback port, in front of the server at `serverUrl`. */
export async function startPgBouncer(
  serverUrl: string,
  { serverConnections }: { readonly serverConnections: number },
): Promise<PgBouncer> {
  const binary = findProgram('pgbouncer') ?? findProgram('pgbouncer', '/usr/sbin');
  if (!binary) throw new Error('This test needs PgBouncer: install Debian’s package pgbouncer.');
  const options = unprivileged('ptk-pgbouncer-');
  const url = new URL(serverUrl);
  const port = await freePort();
  const settings = {
    listen_addr: '127.0.0.1',
    listen_port: port,
    unix_socket_dir: '',
    auth_type: 'scram-sha-256',
    auth_file: 'users.txt',
    pool_mode: 'transaction',
    max_client_conn: 1_000,
    default_pool_size: serverConnections,
    // Consecutive transactions of a client get different server connections, so nothing that relies
    // on a session works by luck.
    server_round_robin: 1,
    server_reset_query_always: 1,
    log_connections: 0,
    log_disconnections: 0,
  };
  const lines = Object.entries(settings).map(([name, value]) => `${name} = ${value}\n`);
  const ini = `[databases]\n* = host=${url.hostname} port=${url.port || 5432}\n[pgbouncer]\n${lines.join('')}`;
  writeFileSync(join(options.cwd, 'pgbouncer.ini'), ini);
  writeFileSync(
    join(options.cwd, 'users.txt'),
    `"${decodeURIComponent(url.username)}" "${decodeURIComponent(url.password)}"\n`,
  );

  const child = spawn(binary, ['pgbouncer.ini'], {
    ...options,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  const kill = () => void child.kill('SIGKILL');
  const cancelKill = onExit(kill);
  const closed = new Promise((resolve) => child.once('close', resolve)).then(() => {
    cancelKill();
    rmSync(options.cwd, { recursive: true });
  });
  await new Promise<void>((resolve, reject) => {
    let log = '';
    child.stderr.on('data', (chunk: Buffer) => {
      log = log.slice(-2_000) + chunk.toString();
      if (log.includes('process up')) resolve();
    });
    child.once('error', reject);
    child.once('close', (code) => reject(new Error(`pgbouncer ended with ${code}: ${log.trim()}`)));
  });
  url.host = `127.0.0.1:${port}`;
  return {
    url: url.href,
    stop() {
      kill();
      return closed;
    },
  };
}
