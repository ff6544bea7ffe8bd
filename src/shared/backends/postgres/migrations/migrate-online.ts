import { ToolkitError, textOf } from '../../../core/errors.ts';
import { jittered, pause } from '../../../core/time.ts';
import type { RunScript } from '../connection/driver.ts';
import { sqlState, sqlStateOf } from '../decide.ts';
import type { Server } from '../server.ts';
import {
  hasYielded,
  largestBatch,
  lockPauseMs,
  nextBatchSize,
  titleOf,
} from './decide-migration.ts';
import { migrationSql } from './migration-sql.ts';
import type { AddIndex, Backfill, Migration, Step } from './migration-steps.ts';

/** Every later statement on a table queues behind a request for its exclusive lock. */
const lockTimeoutMs = 200;
/** A batch keeps the locks on its rows until it ends. */
const batchTimeoutMs = 500;
const reportEveryMs = 5_000;

export type Patience = {
  /** How often in a row a statement may give way to other sessions. */
  readonly tries: number;
  readonly onProgress: (text: string) => void;
};

/**
 * Repeats `attempt`, with growing pauses, while it times out on a lock or returns false.
 * @param what names what it locks
 */
async function untilDone(
  { system, checkOpen }: Server,
  { tries, onProgress }: Patience,
  what: string,
  attempt: () => Promise<unknown>,
): Promise<void> {
  const startMs = system.clock.nowMs();
  let reportedMs = Number.NEGATIVE_INFINITY;
  for (let failures = 1; ; failures++) {
    checkOpen();
    const result = await attempt().catch((error: unknown) =>
      hasYielded(sqlStateOf(error)) ? false : Promise.reject(error),
    );
    if (result !== false) return;
    if (failures >= tries)
      throw new ToolkitError('STORE_UNAVAILABLE', `Postgres: another session has locked ${what}`);
    const nowMs = system.clock.nowMs();
    if (nowMs - reportedMs >= reportEveryMs) {
      reportedMs = nowMs;
      onProgress(
        `waiting for another session to unlock ${what} (${Math.round((nowMs - startMs) / 1_000)} s)`,
      );
    }
    await pause(system.clock, jittered(system, lockPauseMs(failures)));
  }
}

/**
 * Applies a migration to a schema that is in use. Each transaction is a single request, so a client
 * that stalls holds no lock, and no state is kept in the session.
 * @throws the error of the client; STORE_UNAVAILABLE
 */
export async function migrateOnline(
  server: Server,
  run: RunScript,
  migration: Migration,
  patience: Patience,
): Promise<void> {
  const { clock } = server.system;
  const sql = migrationSql(server.settings.schema);
  const report = (text: string) => patience.onProgress(`${titleOf(migration)}: ${text}`);
  const retrying = (what: string, attempt: () => Promise<unknown>) =>
    untilDone(server, { ...patience, onProgress: report }, what, attempt);
  const transact = (script: string, timeoutMs = 0) =>
    run(`SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
      SET LOCAL lock_timeout = ${lockTimeoutMs}; SET LOCAL statement_timeout = ${timeoutMs}; ${script}`);

  async function backfill(step: Backfill): Promise<void> {
    let after: string | undefined;
    let [size, total, isDone, reportedMs] = [largestBatch, 0, false, clock.nowMs()];
    const fillBatch = async () => {
      // A single row cannot be split, so it may take as long as it needs.
      const timeoutMs = size > 1 ? batchTimeoutMs : 0;
      try {
        const [batch] = await transact(sql.fillBatch(step, after, size), timeoutMs);
        after = batch?.last ?? undefined;
        total += Number(batch?.count);
        isDone = Number(batch?.count) < size;
        size = nextBatchSize(size, true);
      } catch (error) {
        size = nextBatchSize(size, false);
        if (timeoutMs === 0 || sqlStateOf(error) !== sqlState.cancelled) throw error;
      }
    };
    report(`filling the new columns of ${step.table}`);
    while (!isDone) {
      await retrying(`rows of ${step.table}`, fillBatch);
      if (!isDone && clock.nowMs() - reportedMs < reportEveryMs) continue;
      reportedMs = clock.nowMs();
      report(`checked ${total} rows of ${step.table}`);
    }
  }

  async function buildIndex(index: AddIndex): Promise<void> {
    const isValid = async () => (await run(sql.findValidIndex(index))).length > 0;
    await retrying(`the table ${index.table}`, async () => {
      if (await isValid()) return true;
      // A concurrent build waits for every older transaction, however long that takes.
      if (Number.isFinite(patience.tries)) return transact(sql.buildSmallIndex(migration, index));
      await transact(sql.dropInvalidIndex(migration, index));
      report(`building the index ${index.name}, which waits for older transactions`);
      await run(sql.buildIndex(index)).catch((error: unknown) => {
        if (sqlStateOf(error) === sqlState.lockNotAvailable)
          report(
            `the build of ${index.name} exceeded this role's lock_timeout; migrate without a pooler if this repeats`,
          );
        if (sqlStateOf(error) !== sqlState.cancelled) throw error;
        throw new ToolkitError(
          'STORE_UNAVAILABLE',
          `Postgres: the index ${index.name} was not built (${textOf(error)}): migrate again, without a pooler if this role has a statement_timeout`,
          error,
        );
      });
      return isValid();
    });
  }

  function apply(step: Step): Promise<void> {
    if (step.kind === 'backfill') return backfill(step);
    if (step.kind === 'index') return buildIndex(step);
    report(`adding columns to ${step.table}`);
    return retrying(`the table ${step.table}`, () => transact(sql.addColumns(migration, step)));
  }

  for (const step of migration.steps) await apply(step);
  await retrying('the schema', () => transact(sql.finish(migration)));
  report('done');
}
