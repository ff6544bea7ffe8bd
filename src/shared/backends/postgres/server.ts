import { closedConnection } from '../../core/errors.ts';
import { jittered, pause } from '../../core/time.ts';
import { recordsRead } from '../records-read.ts';
import type { DatabaseParts } from '../store/database.ts';
import { serverClock } from './clock.ts';
import { createChanges } from './connection/changes.ts';
import type { Driver, Queryable } from './connection/driver.ts';
import { sharePolls } from './connection/shared-polls.ts';
import { type StatementQueue, shareReads } from './connection/shared-statements.ts';
import { isContention, postgresStoreError, sqlStateOf } from './decide.ts';
import type { PostgresSettings } from './options.ts';
import { list, millis, type RunStatement, raw, type Sql, sql, statementOf } from './sql.ts';
import { createClaimLease } from './transactions/claim-lease.ts';
import { createCommitWatch } from './transactions/commit-watch.ts';
import type { TransactionScope } from './transactions/scope.ts';

export type Server<Client extends Queryable = Queryable> = ReturnType<typeof serverOf<Client>>;

const conflictTries = 10;
const conflictPauseMs = 10;

/**
 * How long the toolkit's own statements wait for a row that a user's transaction holds. They would
 * otherwise occupy all of its connections.
 */
export const lockTimeoutMs = 250;

/**
 * A condition that is always true, and limits the lock waits of its statement. A session setting
 * would not work behind PgBouncer.
 */
export const lockTimeoutCondition = (timeoutMs: number): Sql =>
  raw(`(SELECT set_config('lock_timeout', '${timeoutMs}', true)) IS NOT NULL`);

export const defaultLockTimeout = lockTimeoutCondition(lockTimeoutMs);

/**
 * For a statement that several requests share: a locked row must not hold up the others for long.
 */
export const sharedWaitMs = 10;
export const sharedWait = lockTimeoutCondition(sharedWaitMs);

/** What the parts of a store share: its driver, schema, clock and change notifications. */
export function serverOf<Client extends Queryable>(
  driver: Driver<Client>,
  settings: PostgresSettings,
  parts: DatabaseParts,
) {
  const { system, log } = parts;
  const clock = serverClock(parts);

  const claims = createClaimLease(system.clock);

  let isClosed = false;
  /** Not STORE_UNAVAILABLE: callers would retry for a minute, and keep the process alive. */
  const checkOpen = () => {
    if (isClosed) throw closedConnection();
  };
  const commits = createCommitWatch((statement) => run(statement), system, settings.pollMs);
  const notify = (tables: readonly string[]) =>
    run(sql`SELECT pg_notify(${settings.schema}, name)::text FROM unnest(${list(tables)}) AS name`);
  const changes = createChanges({ listen: driver.listen, notify }, settings, system.clock);

  /**
   * Runs a statement in its own transaction. A column `now` corrects the clock.
   * @throws STORE_UNAVAILABLE
   */
  const run: RunStatement = async (given) => {
    const statement = statementOf(given);
    for (let tries = 1; ; tries++) {
      checkOpen();
      const sentAtMs = system.clock.nowMs();
      try {
        const onResponse = claims.timeResponse();
        const rows = await driver.query(statement);
        onResponse();
        if (rows[0]?.now) clock.observe(Number(rows[0].now), sentAtMs);
        recordsRead.publish(rows.length);
        return rows;
      } catch (error) {
        // Where SERIALIZABLE is the default, single statements conflict too.
        if (!isContention(sqlStateOf(error)) || tries === conflictTries)
          throw postgresStoreError(error);
        await pause(system.clock, jittered(system, conflictPauseMs * tries));
      }
    }
  };

  const queue: StatementQueue = {
    clock: system.clock,
    whenConnected(send) {
      if (!driver.whenConnected || isClosed) return send();
      const onConnected = claims.timeResponse();
      driver.whenConnected(() => {
        onConnected();
        send();
      });
    },
  };

  return {
    driver,
    queue,
    settings,
    system,
    log,
    clock,
    run,
    changes,
    commits,
    claims,
    checkOpen,
    read: shareReads(queue, run),
    poll: sharePolls(run, () => millis(clock.now())),
    close(): Promise<void> {
      isClosed = true;
      changes.stop();
      commits.stop();
      return driver.close();
    },
    /** The qualified name of a table. */
    name: (table: string): Sql => raw(`"${settings.schema}".${table}`),
    /** Reports new work in a table to all processes, once a transaction has committed it. */
    announceAfterCommit(inside: TransactionScope, table: string): void {
      inside.wrote(table);
      const id = inside.id?.();
      if (id) commits.watch(id, () => changes.announce(table));
    },
    /** A column by which a statement of the toolkit tells other processes of new work in a table. */
    notifying: (table: string): Sql =>
      settings.listen ? sql`pg_notify(${settings.schema}, ${table})::text` : raw('NULL'),
  };
}
