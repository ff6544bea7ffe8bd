import type { Socket } from 'node:net';
import type { Pool, PoolClient, PoolConfig } from 'pg';
import type { Clock } from '../../../core/ports.ts';
import { withTimeout } from '../../../core/time.ts';
import type { Backend } from './cancel.ts';
import { type Survey, seemsDead, surveyAfterFailedLogin } from './decide-liveness.ts';
import { queryRows } from './rows.ts';

export const checkEveryMs = 5_000;
/** One check may fall between a response and its arrival, or into a short outage. */
const checksUntilDead = 4;
const surveyTimeoutMs = 2_000;
/** A login alone: the statements of a hook could wait at a pooler. */
const login = { connectionTimeoutMillis: 5_000, onConnect: undefined, verify: undefined };

/** `state` is null for a session that this role may not see. */
const listSessions = `SELECT pid::text, extract(epoch FROM xact_start)::text AS started, (state <> 'disabled')::text AS is_tracked,
  (wait_event IN ('ClientRead', 'ClientWrite'))::text AS awaits_client FROM pg_catalog.pg_stat_activity`;

type Watched = {
  readonly client: PoolClient;
  readonly backend: () => Backend | undefined;
  /** The connection's traffic at the last check. */
  bytes?: number;
  failedChecks: number;
};

const socketOf = (client: PoolClient): Socket | undefined => Object(client).connection?.stream;

/** `undefined` unless a statement is running. */
function trafficOf(client: PoolClient): number | undefined {
  const socket = socketOf(client);
  return socket && Object(client).readyForQuery === false
    ? socket.bytesRead + socket.bytesWritten
    : undefined;
}

function isStreaming(client: PoolClient): boolean {
  const query = Object(client)['_activeQuery' in client ? '_activeQuery' : 'activeQuery'];
  const isPlain = query?.constructor === Object(client.constructor).Query;
  return !isPlain || socketOf(client)?.writableLength !== 0;
}

/**
 * Closes a connection that has died without a word during a statement, which then rejects. A
 * timeout cannot tell that from a slow statement, so this asks the server over another connection.
 * @param newPool returns a pool of one connection
 */
export function createDeadConnectionWatch(
  own: Pool,
  newPool: (options: PoolConfig) => Pool,
  clock: Clock,
) {
  const watched = new Set<Watched>();
  let isRunning = false;

  const sessionsOn = async (client: PoolClient): Promise<Survey> => {
    const listing = queryRows(client, { text: listSessions });
    const results = await withTimeout(clock, surveyTimeoutMs, 'Postgres', listing).catch(() => {});
    client.release(!results);
    return results?.[0] ?? 'unknown';
  };

  /**
   * The toolkit's connections may be busy, or dead too. A new one also tells a silent network from a
   * pooler without a free server connection, which still accepts a login.
   */
  const survey = async (): Promise<Survey> => {
    const found = own.idleCount > 0 && (await surveyInOwnPool());
    if (Array.isArray(found)) return found;
    const pool = newPool(login);
    try {
      return await pool.connect().then(sessionsOn, surveyAfterFailedLogin);
    } finally {
      void pool.end();
    }
  };

  const surveyInOwnPool = () =>
    withTimeout(clock, surveyTimeoutMs, 'Postgres', own.connect().then(sessionsOn)).catch(() => {});

  const check = async () => {
    const quiet: Watched[] = [];
    for (const one of watched) {
      const bytes = trafficOf(one.client);
      if (bytes !== undefined && bytes === one.bytes) quiet.push(one);
      else Object.assign(one, { bytes, failedChecks: 0 });
    }
    if (quiet.length === 0 || own.ending) return;
    const found = await survey();
    for (const one of quiet) {
      const { client, backend, bytes } = one;
      if (!watched.has(one) || trafficOf(client) !== bytes) continue;
      const isSuspect = seemsDead({ backend: backend(), isStreaming: isStreaming(client) }, found);
      if (isSuspect) one.failedChecks += 1;
      else if (found !== 'unknown') one.failedChecks = 0;
      if (one.failedChecks >= checksUntilDead)
        socketOf(client)?.destroy(new Error('the connection has stopped responding'));
    }
  };

  const schedule = () => {
    isRunning = watched.size > 0;
    if (isRunning) clock.after(checkEveryMs, () => void check().finally(schedule), { ref: false });
  };

  /**
   * @param client it must have a listener for `error`
   * @returns a function that stops watching
   */
  return (client: PoolClient, backend: Watched['backend']): (() => void) => {
    const one = { client, backend, failedChecks: 0 };
    watched.add(one);
    if (!isRunning) schedule();
    return () => void watched.delete(one);
  };
}

export type WatchConnection = ReturnType<typeof createDeadConnectionWatch>;
