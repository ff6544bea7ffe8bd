import { errorCodeOf, textOf } from '../../../core/errors.ts';
import { waitAtMost } from '../../../core/time.ts';
import type { Beginning, Owner, Queryable, Session } from '../connection/driver.ts';
import { commitDurably, mayLowerDurability } from '../connection/durability.ts';
import {
  isContention,
  isOutageInTransaction,
  postgresStoreError,
  sqlState,
  sqlStateOf,
} from '../decide.ts';
import type { Server } from '../server.ts';
import { always, type Sql, statementOf } from '../sql.ts';
import { identifying, identifyingWrites } from './commit-status.ts';
import { endedError, lendClient } from './lent-client.ts';
import { createLentHooks, type LentHooks, type LoanOutcome } from './lent-hooks.ts';
import { createLentOrder } from './lent-order.ts';
import { oneAtATime, type TransactionScope } from './scope.ts';

/** A client that is lent to the user's code, for one attempt or one step. */
type BorrowedClient<Client> = {
  readonly transaction: Client;
  /**
   * Ends the loan of successful work: waits for the toolkit's calls that were not awaited, and runs
   * the ORMs' before-commit hooks. Afterwards the client rejects statements, which would otherwise
   * land in a later transaction.
   * @throws the error of such a call, or because a nested transaction is still open or has
   * rolled back an earlier message
   */
  finish(): Promise<void>;
  /** Ends the loan of work that is rolled back. A statement of the loan may still be running. */
  abandon(): Promise<void>;
  /** Resolves once an abandoned loan has no call of the toolkit left. */
  idle(): Promise<void>;
  /** False if a user statement has failed, is still running, or reports its result to a stream. */
  haveAllSucceeded(): boolean;
};

export type BeginOptions = Beginning & { readonly owner: Owner };

export type PostgresAttempt<Client> = Pick<TransactionScope, 'run'> &
  Pick<Session<Client>, 'opened' | 'closing' | 'undoing'> & {
    script(text: string): Promise<void>;
    lend(): BorrowedClient<Client>;
    /** Lends the client for the duration of `work`, which must throw if it does not succeed. */
    withLoan<T>(work: (transaction: Client) => Promise<T>): Promise<T>;
    /**
     * The SQLSTATE of the statement that failed last, even if the user's code has caught or wrapped
     * its error.
     */
    failure(): string | undefined;
    forgetFailure(): void;
  };

/** `state` is the SQLSTATE of the commit, or of the statement that failed last. */
export type AttemptResult<T> =
  { readonly result: T } | { readonly error: unknown; readonly state: string | undefined };

/** A hook that hangs must not keep a committed message from being acked. */
const ormHooksWaitMs = 5_000;

async function runOrmHooks(
  { log, system }: Pick<Server, 'log' | 'system'>,
  loans: readonly LentHooks[],
  outcome: LoanOutcome,
) {
  if (loans.every(({ after }) => after.length === 0)) return;
  const onError = (error: unknown) =>
    log.error(
      { reason: textOf(error), outcome },
      'an ORM hook has failed after the transaction ended',
    );
  const runAll = async () => {
    for (const loan of loans) await loan.runAfter(outcome, onError);
  };
  await waitAtMost(system.clock, ormHooksWaitMs, runAll());
}

/**
 * Runs one attempt of a transaction that the toolkit begins and ends.
 * @param awaitsHooks whether it waits for the work of `afterCommit`
 */
export async function attempt<Client extends Queryable, T>(
  server: Server<Client>,
  { owner, ...beginning }: BeginOptions,
  work: (attempt: PostgresAttempt<Client>) => Promise<T>,
  awaitsHooks = false,
): Promise<AttemptResult<T>> {
  server.checkOpen();
  const tables = new Set<string>();
  const hooks: (() => Promise<void>)[] = [];
  const loans: LentHooks[] = [];
  let failure: unknown;
  let isCommitting = false;
  /** Ends every loan, also that of a handler which is still running. */
  let isOver = false;

  const record = (error: unknown): void => {
    const state = sqlStateOf(error);
    if (state !== undefined && state !== sqlState.abortedTransaction) failure = error;
  };

  /**
   * Only a failed user statement aborts the transaction unnoticed, so that is the handler's
   * failure.
   */
  const explained = (error: unknown): unknown =>
    Object(error).code === sqlState.abortedTransaction
      ? new Error(
          'a statement has failed and aborted the transaction: rethrow its error, or run it in a savepoint',
          { cause: failure },
        )
      : error;

  /** The user's code may have caught or wrapped the error of an outage. */
  const orOutage = (error: unknown): unknown =>
    isOutageInTransaction(sqlStateOf(failure)) && errorCodeOf(error) !== 'STORE_UNAVAILABLE'
      ? postgresStoreError(failure)
      : error;

  const failOwn = (error: unknown): never => {
    record(error);
    const state = sqlStateOf(error);
    if (state === sqlState.denied && owner !== 'toolkit') throw deniedError(error);
    throw state === sqlState.abortedTransaction || isContention(state)
      ? explained(error)
      : postgresStoreError(error);
  };

  const attemptIn = (session: Session<Client>): PostgresAttempt<Client> => {
    const run = oneAtATime((statement) =>
      isOver ? Promise.reject(endedError()) : session.query(statementOf(statement)).catch(failOwn),
    );
    let writeCount = 0;
    const write = async (send: TransactionScope['run'], statement: Sql) => {
      const report = writeCount++ < identifyingWrites ? session.onIdentity : undefined;
      const rows = await send(report ? identifying(statement) : statement);
      if (rows[0]?.transaction_id) report?.(rows[0]);
      return rows;
    };
    const lend = (): BorrowedClient<Client> => {
      const order = createLentOrder((statement) => inside.run(statement));
      const { calls } = order;
      const ormHooks = createLentHooks();
      loans.push(ormHooks);
      let isEnded = false;
      let unconfirmed = 0;
      const onEnd = (error: unknown) => {
        if (error !== undefined) return record(error);
        unconfirmed -= 1;
        // The user's code has rolled back to a savepoint, and the server works.
        if (isOutageInTransaction(sqlStateOf(failure))) failure = undefined;
      };
      const onStatement = (text: unknown) => {
        if (mayLowerDurability(text)) session.closing.push(commitDurably);
        unconfirmed += 1;
        return onEnd;
      };
      const inside: TransactionScope = {
        calls,
        run: (statement) => (isEnded ? Promise.reject(endedError()) : run(statement)),
        write: (statement) => write(inside.run, statement(always)),
        wrote: (table) => void tables.add(table),
        afterCommit: (hook) => void hooks.push(hook),
      };
      const { transaction, checkNesting } = lendClient(session.client, {
        scope: inside,
        order,
        hooks: ormHooks,
        isEnded: () => isEnded || isOver,
        onStatement,
      });
      const idle = () => calls.finish().catch(() => {});
      return {
        transaction,
        haveAllSucceeded: () => unconfirmed === 0,
        idle,
        async finish() {
          await calls.finish();
          if (ormHooks.before.length > 0) await ormHooks.runBefore().then(calls.finish);
          checkNesting();
          order.checkLateCalls();
          isEnded = true;
        },
        async abandon() {
          ormHooks.discard();
          // Only a handler's rollback cancels a statement that is still running.
          await (owner === 'handler' ? calls.abandon(server.system.clock, transaction) : idle());
          isEnded = true;
        },
      };
    };
    return {
      run,
      opened: session.opened,
      closing: session.closing,
      undoing: session.undoing,
      lend,
      script: (text) => session.script(text).catch(failOwn),
      async withLoan(use) {
        const { transaction, finish, abandon } = lend();
        try {
          const result = await use(transaction);
          await finish();
          return result;
        } catch (error) {
          await abandon();
          throw error;
        }
      },
      failure: () => sqlStateOf(failure),
      forgetFailure() {
        failure = undefined;
      },
    };
  };

  const afterCommit = async () => {
    for (const table of tables) server.changes.announce(table);
    if (tables.size > 0) server.changes.countWrite();
    const running = Promise.all(hooks.map((hook) => hook()));
    if (awaitsHooks) await running;
  };

  try {
    const onBegun = server.claims.timeResponse();
    const inside = async (session: Session<Client>) => {
      onBegun();
      try {
        const done = await work(attemptIn(session));
        isCommitting = true;
        return done;
      } catch (error) {
        throw orOutage(error);
      } finally {
        isOver = true;
      }
    };
    const result = await server.driver.transaction(owner, inside, beginning);
    await afterCommit();
    await runOrmHooks(server, loans, 'committed');
    return { result };
  } catch (error) {
    // A handler's COMMIT may have succeeded before the error of the transaction that follows it.
    if (isCommitting && (owner === 'handler' || errorCodeOf(error) === 'STORE_UNAVAILABLE'))
      await afterCommit();
    if (isCommitting || !isOver) record(error);
    await runOrmHooks(server, loans, isCommitting ? 'unknown' : 'rolledBack');
    if (isCommitting && owner === 'handler' && sqlStateOf(error) === sqlState.denied)
      return { error: deniedError(error), state: sqlState.denied };
    return { error: explained(orOutage(error)), state: sqlStateOf(failure) };
  }
}

/**
 * If treated as an outage, this would be retried forever. If the pool's own role lacks the
 * privilege, the failure cannot be recorded either.
 */
const deniedError = (cause: unknown) =>
  new Error(
    `the toolkit may not use its tables in this transaction; after SET ROLE, reset the role before you publish or return: ${textOf(cause)}`,
    { cause },
  );
