import { pause, system } from '../../../core/time.ts';
import { createTransactionCalls } from '../../../outbox/transaction-calls.ts';
import type { Row, Session, Statement } from '../connection/driver.ts';
import { sqlState, sqlStateOf } from '../decide.ts';
import { lockTimeoutMs } from '../server.ts';
import { createNesting, type Nested } from './nesting.ts';
import { type PGliteConnection, send } from './protocol.ts';

export type OwnSession = Pick<Session<never>, 'query' | 'script'>;

type Connection = PGliteConnection & { exec(text: string): Promise<unknown> };

const rethrowAfter = (cleanUp: () => Promise<unknown>) => (error: unknown) =>
  cleanUp().then(() => Promise.reject(error));

const retryMs = 10;
/** A transaction that stays aborted for this many attempts is probably waiting for the toolkit. */
const abortedTries = 50;

const byConnection = new WeakMap<Connection, ReturnType<typeof createSessions>>();

/**
 * The toolkit's own statements and transactions on a PGlite. None waits for the end of the user's
 * transaction, which may be waiting for it.
 */
export function sessionsOf(db: Connection) {
  return byConnection.getOrInsertComputed(db, () => createSessions(db));
}

function createSessions(db: Connection) {
  const nesting = createNesting(db);
  const [steps, transactions] = [createTransactionCalls(), createTransactionCalls()];
  /** Set while the toolkit has the connection to itself. */
  let release: (() => void) | undefined;
  let isInOwnTransaction = false;
  let isAwaitingEnd = false;

  const acquire = async (): Promise<() => void> => {
    await db.waitReady;
    return new Promise(
      (resolve, reject) => void db.runExclusive(() => new Promise<void>(resolve)).catch(reject),
    );
  };

  /** The user's statements wait until the step, and any transaction that it has begun, is over. */
  const step = <T>(work: () => Promise<T>): Promise<T> =>
    steps.run(async () => {
      release ??= await acquire();
      try {
        if (db.closed) throw new Error('PGlite is closed');
        return await work();
      } finally {
        if (!isInOwnTransaction) {
          release();
          release = undefined;
          restoreAtEnd();
        }
      }
    });

  /** In an aborted transaction nothing can be restored, and nothing can be read either. */
  const restore = async (): Promise<void> => {
    if (!nesting.isPending()) return;
    await step(nesting.restore).catch((error: unknown) => {
      if (sqlStateOf(error) !== sqlState.abortedTransaction) throw error;
    });
  };

  /** `exec` waits for the end of `db.transaction`. If this fails, the next statement restores. */
  function restoreAtEnd(): void {
    if (isAwaitingEnd || !nesting.isPending() || db.closed) return;
    isAwaitingEnd = true;
    db.exec('SELECT 1')
      .then(restore)
      .catch(() => {})
      .finally(() => (isAwaitingEnd = false));
  }

  /**
   * Rolls the user's aborted transaction back, and leaves another aborted one in its place
   * afterwards. Its savepoints are lost.
   */
  const beginInAborted = async (): Promise<Nested> => {
    await send(db, 'ROLLBACK');
    const abort = () => send(db, 'BEGIN; SELECT 1 / 0').catch(() => {});
    const nested = await nesting.begin().catch(rethrowAfter(abort));
    return {
      ...nested,
      commit: async () => void (await nested.commit().then(abort)),
      rollback: () => nested.rollback().finally(abort),
    };
  };

  /** Runs `work` in a step, with a transaction that it must end. */
  const whenBegun = async <T>(work: (begin: () => Promise<Nested>) => Promise<T>): Promise<T> => {
    for (let tries = 1; ; tries++) {
      const begin = () =>
        nesting.begin().catch((error: unknown) => {
          const mayReplace =
            tries > abortedTries &&
            !isInOwnTransaction &&
            sqlStateOf(error) === sqlState.abortedTransaction;
          if (!mayReplace) throw error;
          return beginInAborted();
        });
      try {
        return await step(() => work(begin));
      } catch (error) {
        const state = sqlStateOf(error);
        const isLocked = state === sqlState.lockNotAvailable && tries * retryMs < lockTimeoutMs;
        if (!isLocked && state !== sqlState.abortedTransaction) throw error;
      }
      await pause(system.clock, retryMs);
    }
  };

  const query = ({ text, values }: Statement): Promise<readonly Row[]> =>
    whenBegun(async (begin) => {
      if (!db.isInTransaction()) return nesting.restore().then(() => send(db, text, values));
      const nested = await begin();
      try {
        const rows = await send(db, text, values);
        await nested.commit();
        return rows;
      } catch (error) {
        await nested.rollback();
        throw error;
      }
    });

  const transact = async <T>(work: (session: OwnSession) => Promise<T>): Promise<T> => {
    const nested = await whenBegun(async (begin) => {
      const begun = await begin();
      isInOwnTransaction = true;
      return begun;
    });
    const end = (how: () => Promise<void>) =>
      step(() => how().finally(() => (isInOwnTransaction = false)));
    const result = await work({
      query: ({ text, values }) => step(() => send(db, text, values)),
      script: (text) => step(() => nested.script(text)),
    }).catch(rethrowAfter(() => end(nested.rollback)));
    await end(() => nested.commit().catch(rethrowAfter(nested.rollback)));
    return result;
  };

  return {
    query,
    transaction: <T>(work: (session: OwnSession) => Promise<T>): Promise<T> =>
      transactions.run(() => transact(work)),
    /**
     * Must precede the toolkit's statements in a user transaction, which would otherwise miss
     * commits that a rollback has undone.
     */
    restore,
  };
}
