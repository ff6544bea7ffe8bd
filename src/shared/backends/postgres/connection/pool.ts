import type { Duplex } from 'node:stream';
import type { Pool, PoolClient, PoolConfig } from 'pg';
import { ToolkitError, textOf, unknownCommit } from '../../../core/errors.ts';
import { memoized } from '../../../core/lazy.ts';
import { createTurnBarrier, waitAtMost, withTimeout } from '../../../core/time.ts';
import { createLimiter } from '../../../outbox/limiter.ts';
import type { DatabaseParts } from '../../store/database.ts';
import {
  idleLimitOf,
  isContention,
  isOutage,
  postgresStoreError,
  sqlState,
  sqlStateOf,
} from '../decide.ts';
import type { PostgresSettings } from '../options.ts';
import { commitStatusOf, identifyTransaction } from '../transactions/commit-status.ts';
import { type Backend, createCanceller, identifyBackend } from './cancel.ts';
import { createConnectionQueue } from './connection-limit.ts';
import { createDeadConnectionWatch } from './dead-connections.ts';
import type { Beginning, Command, Driver, Owner, Row, Session } from './driver.ts';
import { handlerSlotsOf } from './driver.ts';
import { commitDurably, raiseDurability } from './durability.ts';
import { createHandover, type Successor } from './handover.ts';
import { startListener } from './listener.ts';
import { createPreparedStatements } from './prepared.ts';
import { createReservations } from './reservations.ts';
import { watchSilence } from './silence.ts';
import { onUntimedConnection } from './untimed.ts';

const connectTimeoutMs = 10_000;
/**
 * The toolkit's own statements wait for no lock, so a connection that takes longer has stopped
 * responding.
 */
const ownTimeoutMs = 15_000;
/**
 * Ends such a statement on the server first, unless a shorter timeout is set. A statement that waits
 * for a table lock does not notice that its connection has closed.
 */
const limitStatements = (isLocal: boolean) =>
  `set_config('statement_timeout', least(nullif(extract(epoch FROM current_setting('statement_timeout')::interval) * 1000, 0), ${ownTimeoutMs - 1_000})::int::text, ${isLocal})`;
/** For a connection of the user's pool, and for each statement of the toolkit in a transaction. */
const sessionTimeoutMs = 75_000;
const rollbackTimeoutMs = 5_000;
const closeTimeoutMs = 2_000;

/**
 * Session settings for the toolkit's own connections. A queue is usually analyzed while it is
 * empty, and the planner may then read and sort a whole backlog to find its first rows. A pooler
 * announces a process id of its own, so a session that other clients share is left as it is.
 */
const tuning = `SELECT set_config('enable_seqscan', 'off', false), set_config('enable_bitmapscan', 'off', false), set_config('jit', 'off', false),
  set_config('default_transaction_isolation', 'read committed', false), ${limitStatements(false)} WHERE pg_backend_pid() = $1`;

/**
 * The time limits of a transaction, as commands and as one expression, which also makes its commit
 * durable. 0 sets no limit.
 */
const limitsOf = memoized((owner: Owner, idleMs: number, checkMs: number) => {
  const timeouts = Object.entries({
    idle_in_transaction_session_timeout: idleMs,
    client_connection_check_interval: checkMs,
  }).filter(([, ms]) => ms > 0);
  const calls = timeouts.map(([name, ms]) => `set_config('${name}', '${ms}', true)`);
  if (owner === 'toolkit') calls.push(limitStatements(true));
  return {
    commands: timeouts.map(([name, ms]) => `SET LOCAL ${name} = ${ms}`),
    calls: [...calls, raiseDurability].join(' || '),
  };
});

/** The commands around BEGIN that identify a transaction's session, and the index of that result. */
function identifyingOf(owner: Owner, known: Backend | undefined) {
  if (known || owner === 'toolkit') return { before: [], after: [] };
  if (owner === 'handler') return { before: [], after: [identifyBackend], index: -1 };
  // The user's first statement takes the snapshot, so the query gets a transaction of its own.
  // Transactions of one round trip have the same session and start time.
  return { before: ['BEGIN', identifyBackend, 'END'], after: [], index: 1 };
}

type TransactionPhase = 'begin' | 'work' | 'commit';

/** The error of a transaction that failed with `error`, and whose connection was lost with `loss`. */
function errorAfterLoss(loss: unknown, phase: TransactionPhase, error: unknown): unknown {
  if (sqlStateOf(loss) === sqlState.idleInTransaction) return idleError(loss);
  if (phase !== 'commit') return postgresStoreError(loss);
  return new ToolkitError(
    'STORE_UNAVAILABLE',
    `Postgres: the commit may or may not have been applied: ${textOf(error)}`,
    error,
  );
}

/**
 * The driver for a `pg.Pool`. The user's code runs on that pool. The toolkit's statements run on
 * its own pool with the same options: a handler that holds the user's last connection may be
 * waiting for one of them, such as the renewal of its lease.
 */
export function poolDriver(
  pool: Pool,
  settings: PostgresSettings,
  { system: { clock, randomId }, log }: DatabaseParts,
): Driver<PoolClient> {
  const { connections, isolation, idleTransactionTimeoutMs } = settings;
  // Without a listener, the loss of an idle connection ends the process.
  const onIdleError = (error: unknown) =>
    log.warn({ reason: textOf(error) }, 'an idle connection to Postgres was lost');
  const sockets = new Set<Duplex>();
  const keepSocket = (client: PoolClient) => {
    const { stream } = Object(client).connection ?? {};
    if (stream) sockets.add(stream.once('close', () => sockets.delete(stream)));
  };
  const ownPool = (max: number, options?: PoolConfig) =>
    poolLike(pool, max, options).on('error', onIdleError).on('connect', keepSocket);
  const own = ownPool(connections);
  pool
    .setMaxListeners(pool.getMaxListeners() && pool.getMaxListeners() + 1)
    .on('error', onIdleError);
  const queues = {
    own: createConnectionQueue(own, connectTimeoutMs, clock, log),
    user: createConnectionQueue(pool, sessionTimeoutMs - connectTimeoutMs, clock, log),
  };
  const { execute, executeAll } = createPreparedStatements(
    { clock, randomId },
    log,
    settings.prepare,
  );
  const canceller = createCanceller(own, clock, log);
  const watchConnection = createDeadConnectionWatch(own, (options) => ownPool(1, options), clock);
  const endOfTurn = createTurnBarrier(clock);
  /** Behind a pooler a session has no timeout, so a comment identifies a connection's statements. */
  const comments = new WeakMap<PoolClient, string>();
  let listener: ReturnType<typeof startListener> | undefined;
  // A transaction may need a second connection, for a payload.
  const limited = createLimiter(clock, Math.max(connections - 2, 1), ownTimeoutMs);

  // Handlers leave one connection free, if there are two: for the rest of the program, and for a
  // handler that also queries the pool.
  const handlerSlots = handlerSlotsOf(pool, Math.max(pool.options.max - 1, 1));
  const handover = createHandover(pool, handlerSlots);

  const beginOf = (owner: Owner, level = isolation): string => {
    const chosen = owner === 'toolkit' ? 'read committed' : level;
    // Protection: a transaction has the isolation level that was asked for.
    return chosen ? `BEGIN ISOLATION LEVEL ${chosen}` : 'BEGIN';
  };

  /** The commands that follow BEGIN. */
  const openingOf = (owner: Owner, idleMs: number, opening: Beginning['opening']) => {
    const checkMs = owner === 'handler' ? canceller.connectionCheckMs() : 0;
    const { commands, calls } = limitsOf(owner, idleMs, checkMs);
    // A query would take the transaction's snapshot before the user's first statement.
    if (!opening && owner !== 'toolkit') return commands;
    return opening?.(calls) ?? [`SELECT ${calls}`];
  };

  /**
   * `onError` listens before the promise resolves: the error of a shutdown may arrive in the same
   * packet as the end of the login.
   */
  const acquire = (from: Pool, onError: (error: unknown) => void): Promise<PoolClient> => {
    const connecting = (from === own ? queues.own : queues.user)(
      () =>
        new Promise<PoolClient>((resolve, reject) => {
          from.connect((error, client) =>
            client ? resolve(client.on('error', onError)) : reject(error),
          );
        }),
    );
    return withTimeout(
      clock,
      sessionTimeoutMs,
      'the pool of Postgres connections',
      connecting,
    ).catch((error: unknown) => {
      connecting.then((late) => late.off('error', onError).release()).catch(() => {});
      throw postgresStoreError(error);
    });
  };

  const reservations = createReservations(own, () => queues.own(() => own.connect()));

  const query: Driver['query'] = async (statement) => {
    const client = await reservations.connect();
    try {
      if (!comments.has(client)) {
        const { rowCount } = await client.query(tuning, [Object(client).processID]);
        comments.set(client, rowCount ? '' : `/* pubsub-toolkit ${randomId()} */ `);
      }
      const comment = comments.get(client);
      const rows = await execute(
        client,
        comment ? { text: comment + statement.text, values: statement.values } : statement,
      );
      client.release();
      return rows;
    } catch (error) {
      // `pool.query` would close the connection after a lock timeout or a conflict too.
      const state = sqlStateOf(error);
      client.release(
        !isContention(state) &&
          state !== sqlState.lockNotAvailable &&
          state !== sqlState.uniqueViolation,
      );
      const comment = comments.get(client);
      if (comment && state === undefined && !own.ending) canceller.cancelMarked(comment);
      throw error;
    }
  };

  /**
   * A handler's transaction stops waiting for `work` once the connection is lost, and cancels a
   * statement that `work` leaves running.
   */
  async function transact<T>(
    owner: Owner,
    { isolation: level, timeoutMs: handlerTimeoutMs, opening }: Beginning,
    work: (session: Session<PoolClient>) => Promise<T>,
  ) {
    const isHandler = owner === 'handler';
    const idleMs = idleLimitOf(idleTransactionTimeoutMs, handlerTimeoutMs);
    let commands: readonly Command[] | undefined;
    const beginning = async () =>
      (commands ??= [beginOf(owner, level), ...(await openingOf(owner, idleMs, opening))]);
    /** Why the connection cannot be used any more. */
    let loss: unknown;
    let isReusable = true;
    const onError = (error: unknown) => {
      loss ??= error;
      // At once: `work` may be waiting for another connection of a full pool.
      release();
      stop(error);
    };
    let release = () => {};
    let stop = (_: unknown) => {};
    const begun =
      isHandler && handover.hasOffer()
        ? await handover.accept({ beginning: await beginning(), onError })
        : undefined;
    const client = begun?.client ?? (await acquire(owner === 'toolkit' ? own : pool, onError));
    let backend = canceller.directBackendOf(client);
    // The toolkit's own connections have a timeout.
    const stopWatching = owner === 'toolkit' ? undefined : watchConnection(client, () => backend);
    release = () => {
      release = () => {};
      // A lost connection may report a second error, so it keeps the listener.
      if (!loss) client.off('error', onError);
      client.release(loss !== undefined || !isReusable);
    };
    const send = async <Result>(call: () => Promise<Result>, timeoutMs = sessionTimeoutMs) => {
      if (loss) throw loss;
      return withTimeout(clock, timeoutMs, 'Postgres', call()).catch((error: unknown) => {
        if (sqlStateOf(error) === undefined) onError(error);
        throw error;
      });
    };
    const isDirect = () => canceller.directBackendOf(client) !== undefined;
    const sendAll = async (commands: readonly Command[]) => {
      const rows = await send(() => executeAll(client, commands, isDirect()));
      await endOfTurn();
      return rows;
    };

    const commit = (closing: readonly Command[]) => {
      const count = (begun?.count ?? 0) + 1;
      // COMMIT alone would roll an aborted transaction back, and report no error.
      const isChecked = closing.length > 0 || owner === 'user';
      const ending = [...(isChecked ? closing : [commitDurably]), 'COMMIT'];
      const end = async (successor?: Successor) => {
        const rows = await sendAll([...ending, ...(successor?.beginning ?? [])]);
        if (!successor || loss) return;
        release = () => {};
        client.off('error', onError).on('error', successor.onError);
        successor.resolve({ client, rows: rows.slice(ending.length), count });
      };
      // A pooler may give the server connection to another client only between round trips.
      return isHandler && isDirect() ? handover.offer(count, end) : end();
    };

    const undoing: Command[] = [];
    let isUndone = false;
    /** A statement that followed the rollback would commit by itself. */
    const checkOpen = () => {
      if (isUndone) throw undoneError();
    };
    const undo = () => {
      isUndone = true;
      const rollBack = () => client.query('ROLLBACK');
      return undoing.length > 0 ? executeAll(client, undoing, false).catch(rollBack) : rollBack();
    };

    let phase: TransactionPhase = 'begin';
    try {
      const { before, after, index } = identifyingOf(owner, backend);
      const rows = begun?.rows ?? (await sendAll([...before, ...(await beginning()), ...after]));
      // The connection may have been lost before the end of the turn.
      if (loss) throw loss;
      if (index !== undefined) backend = canceller.identified(client, rows.at(index)?.[0]);
      phase = 'work';
      const session: Session<PoolClient> = {
        client,
        script: async (text) => void (await send(() => client.query(text))),
        query: (statement) => send(() => execute(client, statement, checkOpen)),
        opened: rows.slice(before.length + 1),
        closing: [],
        undoing,
      };
      const known = isHandler && backend;
      const isOpen = known && idleMs > 0 && (() => canceller.isAlive(known));
      const unwatch = isOpen && watchSilence(client, idleMs, isOpen, () => onError(silenceError()));
      const result = await new Promise<T>((resolve, reject) => {
        if (isHandler) stop = reject;
        work(session).then(resolve, reject);
      }).finally(unwatch || undefined);
      // The loan of the client has ended, so a handler's late statement cannot use this wait.
      if (isHandler) await endOfTurn();
      if (loss) throw loss;
      phase = 'commit';
      await commit(session.closing);
      return result;
    } catch (error) {
      const rollback = send<unknown>(undo, rollbackTimeoutMs).catch(onError);
      if (isHandler && backend) isReusable = await canceller.cancelIfSlow(backend, rollback);
      await rollback;
      if (loss) throw errorAfterLoss(loss, phase, error);
      // After a failover this connection may lead to a read-only server for as long as it is in
      // use. A new one finds the primary.
      if (isOutage(sqlStateOf(error))) onError(error);
      // `onError` has set `loss` if the error was an outage.
      throw phase === 'begin' || (phase === 'commit' && loss) ? postgresStoreError(error) : error;
    } finally {
      stopWatching?.();
      release();
    }
  }

  /**
   * Handlers and the toolkit learn the outcome of a commit from their records. A user's transaction
   * may have written none.
   */
  async function transactForUser<T>(
    beginning: Beginning,
    work: (session: Session<PoolClient>) => Promise<T>,
  ): Promise<T> {
    let committing: { readonly result: T; readonly identity: Row } | undefined;
    try {
      return await transact('user', beginning, async (session) => {
        // An older identity would miss a reset of the statistics, and leave the outcome unknown.
        let ofThisTurn: Row | undefined;
        const onIdentity = async (identity: Row) => {
          ofThisTurn = identity;
          await endOfTurn();
          ofThisTurn = undefined;
        };
        const result = await work({ ...session, onIdentity });
        // Either statement fails in an aborted transaction.
        if (ofThisTurn) session.closing.push(commitDurably);
        const identity = ofThisTurn ?? (await session.query(identifyTransaction))[0] ?? {};
        committing = { result, identity };
        return result;
      });
    } catch (error) {
      if (!committing || !(error instanceof ToolkitError || isOutage(sqlStateOf(error))))
        throw error;
      const status = await commitStatusOf(query, clock, committing.identity);
      if (status === 'committed') return committing.result;
      const cause = error instanceof ToolkitError ? error.cause : error;
      throw status === 'aborted' ? postgresStoreError(cause) : unknownCommit('Postgres', cause);
    }
  }

  return {
    query,
    whenConnected: reservations.whenConnected,
    transaction(owner, work, beginning = {}) {
      if (owner === 'toolkit') return limited(() => transact(owner, beginning, work));
      return owner === 'user' ? transactForUser(beginning, work) : transact(owner, beginning, work);
    },
    untimed: (work) => onUntimedConnection(ownPool(1), watchConnection, work),
    handlerSlots,
    hasConcurrentTransactions: true,
    listen(channel, onPayload) {
      listener = startListener(ownPool(1), channel, onPayload, { clock, log });
    },
    async close() {
      pool.off('error', onIdleError).setMaxListeners(Math.max(pool.getMaxListeners() - 1, 0));
      const ended = Promise.all([own.end(), listener?.stop()]);
      await waitAtMost(clock, closeTimeoutMs, ended);
      // A server that has stopped responding never closes its side, which would keep the process
      // alive.
      for (const socket of sockets) socket.destroy();
    },
  };
}

/**
 * It counts as a failure of the handler: as an outage, a handler that is always too slow would be
 * retried forever.
 */
const idleError = (cause: unknown): Error =>
  new Error(
    'Postgres has ended a transaction that sent no statement for too long: do not wait for the same pool inside it, shorten the handler, or raise idleTransactionTimeoutMs, whose default grows with the timeoutMs of the subscription',
    {
      cause,
    },
  );

/** It has a SQLSTATE, because any other error counts as the loss of the connection. */
const undoneError = (): Error =>
  Object.assign(new Error('the transaction has been rolled back'), {
    code: sqlState.abortedTransaction,
  });

/** Stands in for the server's report, which has not arrived. */
const silenceError = (): Error =>
  Object.assign(new Error('the connection has been silent for longer than the idle timeout'), {
    code: sqlState.idleInTransaction,
  });

/** A new pool that connects as `pool` does, with its `connect` listeners. */
function poolLike(pool: Pool, max: number, options?: PoolConfig): Pool {
  // The password is not enumerable.
  const { password, application_name: name } = pool.options;
  const limits = {
    max,
    min: 0,
    connectionTimeoutMillis: connectTimeoutMs,
    query_timeout: ownTimeoutMs,
    keepAlive: true,
  };
  const config: PoolConfig = {
    ...pool.options,
    ...(password && { password }),
    ...limits,
    ...options,
    application_name: name ?? 'pubsub-toolkit',
  };
  const copy = new (pool.constructor as new (config: PoolConfig) => Pool)(config);
  // A client that is in use reports a lost connection to its query, and then as an event.
  copy.on('connect', (client) => client.on('error', () => {}));
  for (const listener of pool.listeners('connect'))
    copy.on('connect', listener as (client: PoolClient) => void);
  return copy;
}
