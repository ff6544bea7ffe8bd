import { type ChildProcess, execFile, execFileSync, spawn, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { chownSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { findPostgresDirectory } from './find-program.ts';
import { freePort } from './processes.ts';

export type PostgresServer = {
  readonly port: number;
  /** The connection URL of the superuser `postgres`, including the password. */
  readonly url: string;
  /** Sends SIGKILL to all processes of the server, and resolves once they are gone. */
  kill(): Promise<void>;
  /** An immediate shutdown: no checkpoint, and no wait for clients or standbys. The data stays. */
  shutDown(): Promise<void>;
  /** Starts again on the same port with the same data. A server that still runs is killed first. */
  restart(): Promise<void>;
  /** Ends the server and deletes its data. */
  stop(): Promise<void>;
};

export type PostgresServerOptions = {
  /**
   * Whether commits are flushed to disk, as in production. Without it, data survives `kill` but not
   * a crash of the machine.
   */
  readonly durable?: boolean;
  /** Parameters of `postgresql.conf`. */
  readonly settings?: Readonly<Record<string, string | number | boolean>>;
  /** Receives each line of the server's log. */
  readonly onLog?: (line: string) => void;
  /** The URL of a primary. The server starts as its streaming standby, until `pg_promote()`. */
  readonly standbyOf?: string;
};

/**
 * An empty Postgres on a free loopback port. The server stops when this process ends.
 * @throws Error if Postgres is not installed
 */
export async function startPostgresServer({
  durable = false,
  settings = {},
  onLog,
  standbyOf,
}: PostgresServerOptions = {}): Promise<PostgresServer> {
  const cluster = newCluster();
  const cleanUp = cleanUpAtExit(cluster);
  const port = await freePort();
  const password = standbyOf ? new URL(standbyOf).password : randomUUID();
  const parameters = {
    port,
    listen_addresses: '127.0.0.1',
    unix_socket_directories: '',
    // Files in the data directory: a killed server would leave POSIX shared memory behind.
    dynamic_shared_memory_type: 'mmap',
    fsync: durable,
    full_page_writes: durable,
    ...settings,
  };
  let running: Postmaster | undefined;
  const kill = async () => {
    await running?.kill();
    // The system may reuse the process id in this file for another process.
    rmSync(join(cluster.data, 'postmaster.pid'), { force: true });
  };
  const restart = async () => {
    await kill();
    running = startPostmaster(cluster, parameters, onLog);
    await running.ready;
  };
  const stop = async () => {
    await cleanUp();
    await running?.kill();
  };
  try {
    await (standbyOf ? copyPrimary(cluster, standbyOf) : initialize(cluster, password));
    await restart();
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    port,
    url: `postgres://postgres:${password}@127.0.0.1:${port}/postgres`,
    kill,
    shutDown: async () => running?.shutDown(),
    restart,
    stop,
  };
}

type Cluster = {
  readonly binaries: string;
  readonly data: string;
  /** How the programs of Postgres are started. */
  readonly options: {
    readonly cwd: string;
    readonly env: NodeJS.ProcessEnv;
    readonly uid?: number;
    readonly gid?: number;
  };
};

function newCluster(): Cluster {
  const binaries = findPostgresDirectory();
  if (!binaries)
    throw new Error(
      'No Postgres server was found: install the package postgresql, or add the directory of initdb to PATH.',
    );
  const options = unprivileged('ptk-postgres-');
  return { binaries, data: join(options.cwd, 'data'), options };
}

/**
 * Options of `spawn` with a new temporary directory, and under root with the user `nobody`:
 * Postgres and PgBouncer refuse to run as root.
 */
export function unprivileged(prefix: string): Cluster['options'] {
  const cwd = mkdtempSync(join(tmpdir(), prefix));
  const idOf = (flag: string) => Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }));
  const user = process.getuid?.() === 0 ? { uid: idOf('-u'), gid: idOf('-g') } : undefined;
  if (user) chownSync(cwd, user.uid, user.gid);
  return { cwd, env: { PATH: process.env.PATH, LC_ALL: 'C' }, ...user };
}

/**
 * Text sorts by the rules of English where the build has ICU, as on Cloud SQL: a query that needs
 * byte order must ask for it.
 */
async function initialize({ binaries, data, options }: Cluster, password: string): Promise<void> {
  const passwordFile = join(options.cwd, 'password');
  writeFileSync(passwordFile, password);
  const access = ['--username=postgres', `--pwfile=${passwordFile}`, '--auth=scram-sha-256'];
  const initdb = (...args: string[]) =>
    promisify(execFile)(
      join(binaries, 'initdb'),
      [data, '--encoding=UTF8', '--locale=C', '--no-sync', ...access, ...args],
      options,
    );
  await initdb('--locale-provider=icu', '--icu-locale=en-US').catch(() => initdb());
}

async function copyPrimary({ binaries, data, options }: Cluster, url: string): Promise<void> {
  const flags = ['--checkpoint=fast', '--no-sync', '--no-manifest', '--write-recovery-conf'];
  await promisify(execFile)(
    join(binaries, 'pg_basebackup'),
    [`--pgdata=${data}`, `--dbname=${url}`, ...flags],
    options,
  );
}

/**
 * Starts a shell that stops the server and deletes its files when the shell's input closes. That
 * happens when the returned function is called, or when this process dies.
 */
function cleanUpAtExit({ binaries, data, options }: Cluster): () => Promise<void> {
  const script = 'read -r line; "$1" stop --pgdata="$2" --mode=immediate; rm -rf "$3"';
  const shell = spawn('sh', ['-c', script, 'sh', join(binaries, 'pg_ctl'), data, options.cwd], {
    ...options,
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  const ended = once(shell, 'exit');
  return async () => {
    shell.stdin.end();
    await ended;
  };
}

type Postmaster = {
  readonly ready: Promise<void>;
  kill(): Promise<void>;
  shutDown(): Promise<void>;
};

function startPostmaster(
  { binaries, data, options }: Cluster,
  parameters: object,
  onLog: PostgresServerOptions['onLog'],
): Postmaster {
  const flags = Object.entries(parameters).flatMap(([name, value]) => ['-c', `${name}=${value}`]);
  const child = spawn(join(binaries, 'postgres'), ['-D', data, ...flags], {
    ...options,
    // Ctrl-C must not stop the server before its clients.
    detached: true,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  if (onLog) createInterface({ input: child.stderr }).on('line', onLog);
  // All processes of the server share the pipe, so it closes when the last one is gone.
  const closed = new Promise((resolve) => child.once('close', resolve));
  const ready = new Promise<void>((resolve, reject) => {
    let log = '';
    child.stderr.on('data', (chunk: Buffer) => {
      log = log.slice(-2_000) + chunk.toString();
      if (/ready to accept (read.only )?connections/.test(log)) resolve();
    });
    child.once('error', reject);
    child.once('close', (code, signal) =>
      reject(new Error(`postgres ended with ${code ?? signal}: ${log.trim()}`)),
    );
  });
  return {
    ready,
    async kill() {
      killWithChildren(child);
      await closed;
    },
    async shutDown() {
      child.kill('SIGQUIT');
      await closed;
    },
  };
}

/**
 * Each child of Postgres has its own process group. The parent is stopped first, so that it cannot
 * start or reap children.
 */
function killWithChildren(parent: ChildProcess): void {
  if (!parent.kill('SIGSTOP')) return;
  for (const pid of childrenOf(Number(parent.pid))) {
    try {
      process.kill(pid, 'SIGKILL');
    } catch {
      // The child exited before the parent had stopped.
    }
  }
  parent.kill('SIGKILL');
}

function childrenOf(pid: number): number[] {
  const linux = `/proc/${pid}/task/${pid}/children`;
  const list = existsSync(linux)
    ? readFileSync(linux, 'utf8')
    : spawnSync('pgrep', ['-P', String(pid)], { encoding: 'utf8' }).stdout;
  return (list?.match(/\d+/g) ?? []).map(Number);
}
