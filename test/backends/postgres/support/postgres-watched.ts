import { randomUUID } from 'node:crypto';
import pg from 'pg';
import { onTestFinished } from 'vitest';
import { startPostgresServer } from '../../../support/servers/postgres-server.ts';
import { until } from '../../../support/time/until.ts';

/** The server logs a wait once it has lasted this long. */
export const shortestLoggedWaitMs = 50;

export type LockWait = {
  /** The `application_name` of the session that waited. */
  readonly application: string;
  readonly statement: string;
  /** The total for all locks that the statement waited for. */
  readonly ms: number;
};

type Entry = {
  readonly atMs: number;
  readonly pid: string;
  readonly transaction: string;
  readonly application: string;
  readonly level: string;
  readonly text: string;
  statement: string;
};

const role = 'service';
const prefix = '%n|%p|%v|%u|%a|';

/** The log entries of the service's sessions. A statement follows its entry on further lines. */
function entriesIn(lines: readonly string[]): Entry[] {
  const entries: Entry[] = [];
  const latest = new Map<string, Entry>();
  for (const line of lines
    .join('\n')
    .replace(/\n\t\s*/g, ' ')
    .split('\n')) {
    const [, seconds, pid = '', transaction = '', user, application = '', level = '', text = ''] =
      /^([\d.]+)\|(\d+)\|([^|]*)\|([^|]*)\|([^|]*)\|(\w+): +(.*)/.exec(line) ?? [];
    if (user !== role) continue;
    const previous = latest.get(pid);
    if (level === 'STATEMENT' && previous) previous.statement = text;
    if (!['LOG', 'ERROR', 'FATAL'].includes(level)) continue;
    const atMs = Number(seconds) * 1_000;
    const entry = { atMs, pid, transaction, application, level, text, statement: '' };
    entries.push(entry);
    latest.set(pid, entry);
  }
  return entries;
}

/**
 * A wait ends when the server logs that the lock was acquired, or with an error such as a timeout.
 * One that has not ended lasts until `nowMs`.
 */
function waitsIn(entries: readonly Entry[], nowMs: number): LockWait[] {
  const open = new Map<string, { readonly entry: Entry; readonly sinceMs: number }>();
  const waits = new Map<string, LockWait>();
  const end = (pid: string, atMs: number) => {
    const wait = open.get(pid);
    if (!wait) return;
    open.delete(pid);
    const { transaction, application, statement } = wait.entry;
    const id = `${pid} ${transaction} ${statement}`;
    const ms = (waits.get(id)?.ms ?? 0) + Math.round(atMs - wait.sinceMs);
    waits.set(id, { application, statement, ms });
  };
  for (const entry of entries) {
    const [, event, waitedMs] = /^process \d+ (\w+) .* after ([\d.]+) ms/.exec(entry.text) ?? [];
    if (event) open.set(entry.pid, { entry, sinceMs: entry.atMs - Number(waitedMs) });
    if (event === 'acquired' || entry.level !== 'LOG') end(entry.pid, entry.atMs);
  }
  for (const pid of [...open.keys()]) end(pid, nowMs);
  return [...waits.values()].sort((a, b) => b.ms - a.ms);
}

/**
 * Starts a Postgres server for one test, and creates a role for the services under test. The
 * server's log shows when that role has waited for a lock or caused an error.
 */
export async function watchedPostgres(settings: Readonly<Record<string, string>> = {}) {
  const lines: string[] = [];
  const server = await startPostgresServer({
    settings: { ...settings, log_line_prefix: prefix, log_lock_waits: true },
    onLog: (line) => void lines.push(line),
  });
  const owner = new pg.Pool({ connectionString: server.url });
  // `end` resolves before the sockets have closed, so stopping the server may still reach them.
  owner.on('error', () => {});
  onTestFinished(() => owner.end().finally(server.stop));
  const password = randomUUID();
  await owner.query(`CREATE ROLE ${role} LOGIN PASSWORD '${password}';
    ALTER ROLE ${role} SET deadlock_timeout = ${shortestLoggedWaitMs}`);

  /** Waits until everything that the server has logged so far has arrived. */
  async function entries(): Promise<Entry[]> {
    const marker = randomUUID();
    await owner.query(`DO $$ BEGIN RAISE LOG '${marker}'; END $$`);
    await until('the log has arrived', () => lines.some((line) => line.includes(marker)));
    return entriesIn(lines);
  }

  return {
    role,
    /** A pool of the superuser. */
    owner,
    ownerUrl: server.url,
    serviceUrl: Object.assign(new URL(server.url), { username: role, password }).href,
    /** Gives the role the documented privileges on the tables that exist now. */
    grant: () =>
      owner.query(`GRANT USAGE ON SCHEMA pubsub_toolkit TO ${role};
        GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA pubsub_toolkit, public TO ${role};
        GRANT USAGE ON ALL SEQUENCES IN SCHEMA public TO ${role}`),
    /** The role's statements that waited for locks, longest first. */
    lockWaits: async () => waitsIn(await entries(), Date.now()),
    /** The errors of the role's sessions, including those that a client has handled. */
    errors: async () =>
      (await entries()).filter(({ level }) => level !== 'LOG').map(({ text }) => text),
  };
}

export type WatchedPostgres = Awaited<ReturnType<typeof watchedPostgres>>;

/** Each distinct text with its count, for a report. */
export const tally = (texts: readonly string[]): string =>
  [...Map.groupBy(texts, (text) => text)]
    .map(([text, all]) => `${all.length} × ${text}`)
    .join('; ') || 'none';
