import { invalid } from '../core/errors.ts';
import { createTransactionCalls, type TransactionCalls } from '../outbox/transaction-calls.ts';
import { adapterAdviceFor, allAdapters } from './adapter-names.ts';
import type { Queryable, Row } from './driver.ts';
import { type RunStatement, type Sql, sql, statementOf } from './sql.ts';

/** The toolkit's statements in one transaction. */
export type TransactionScope = {
  readonly calls: TransactionCalls;
  readonly run: RunStatement;
  /**
   * Runs a write that returns rows unless `condition` is false, which it is once the transaction
   * has ended.
   */
  write(statement: (condition: Sql) => Sql): Promise<readonly Row[]>;
  /** Records that the transaction has written new work to a table. */
  wrote(table: string): void;
  /** Absent if the toolkit cannot observe the commit. */
  afterCommit?(work: () => Promise<void>): void;
  /** For a transaction that the user has begun: its id, during a call. */
  id?(): string | null;
};

/** Registered, so that another copy of this package knows it too. */
export const transactionScopeKey = Symbol.for('pubsub-toolkit.postgres.within');

const ofUsers = new WeakMap<object, TransactionScope>();

/** @throws INVALID_SETTINGS for an object that cannot run statements */
export function transactionScopeOf(transaction: Queryable): TransactionScope {
  const known: TransactionScope | undefined =
    Reflect.get(transaction, transactionScopeKey) ?? ofUsers.get(transaction);
  if (known) return known;
  if (typeof transaction.query !== 'function')
    throw invalid(
      adapterAdviceFor(transaction) ??
        `the transaction is neither a pg client nor a PGlite transaction; wrap an ORM transaction with one of ${allAdapters}`,
    );
  // Inside its own transaction, a statement on the instance would wait forever.
  if ('execProtocol' in transaction)
    throw invalid(
      'the transaction is a PGlite instance: pass the tx of db.transaction(async (tx) => …), or use ptk.transaction',
    );
  const created = withinUsers(transaction);
  ofUsers.set(transaction, created);
  return created;
}

/**
 * A transaction that the user has begun. Errors of the client pass through, for the user's own
 * retries. Each call reads the id of the transaction when it is made, and writes only under that
 * id: a call that is not awaited, or waits behind a failed one, would otherwise write after
 * ROLLBACK, or into the client's next transaction.
 */
function withinUsers(client: Queryable): TransactionScope {
  const calls = createTransactionCalls();
  const send: RunStatement = async (given) => {
    const { text, values } = statementOf(given);
    const { rows } = Object(await client.query(text, values));
    if (rows) return rows;
    // Only the result tells TypeORM's `query` from that of a user's wrapper with the same members.
    throw invalid(
      adapterAdviceFor(client) ??
        `the transaction's query(text, values) must resolve to { rows }; wrap an ORM transaction with one of ${allAdapters}`,
    );
  };
  const run = oneAtATime(send);
  let id: string | null = null;
  let reading: Promise<readonly Row[]> | undefined;
  /**
   * It does not wait for `run`, so the client gets it before the user's next statement. Calls share
   * a read that is in progress.
   */
  const readId = () => {
    if (reading !== undefined) return reading;
    const forget = () => {
      reading = undefined;
    };
    reading = send(
      sql`SELECT pg_current_xact_id()::text AS id, pg_backend_pid() || ' ' || pg_postmaster_start_time() AS session`,
    );
    reading.then(forget, forget);
    return reading;
  };
  return {
    run,
    calls: {
      finish: calls.finish,
      run(call) {
        const read = readId();
        return calls.run(async () => {
          const [row] = await read;
          id = row?.id ?? null;
          return inTurn(`${row?.session} ${id}`, call);
        });
      },
    },
    async write(statement) {
      const rows = await run(statement(sql`pg_current_xact_id()::text = ${id}`));
      if (rows.length > 0) return rows;
      throw invalid(
        'the transaction is not open: pass the client on which you ran BEGIN or the transaction of your ORM, not a pool, and await publish before COMMIT',
      );
    },
    wrote() {},
    id: () => id,
  };
}

/** The pending calls of each open transaction. */
const callsByTransaction = new Map<string, ReturnType<typeof createTransactionCalls>>();

/**
 * Several objects may carry one transaction. Their calls take turns, because a row lock does not
 * exclude its own transaction.
 */
async function inTurn<T>(transactionId: string, call: () => Promise<T>): Promise<T> {
  const calls = callsByTransaction.get(transactionId) ?? createTransactionCalls();
  callsByTransaction.set(transactionId, calls);
  try {
    return await calls.run(call);
  } finally {
    if (calls.isIdle()) callsByTransaction.delete(transactionId);
  }
}

/** `pg` deprecates a query on a client that is busy. */
export function oneAtATime(run: RunStatement): RunStatement {
  let last: Promise<unknown> = Promise.resolve();
  return (statement) => {
    const running = last.then(() => run(statement));
    last = running.catch(() => undefined);
    return running;
  };
}

/**
 * Gathers the calls that are made on one transaction in the same tick, so that they share
 * statements.
 */
export function gathering<Item, Result>(
  flush: (inside: TransactionScope, items: readonly Item[]) => Promise<Result>,
) {
  const open = new WeakMap<
    TransactionScope,
    { readonly items: Item[]; readonly result: Promise<Result> }
  >();
  return (transaction: Queryable, item: Item): Promise<Result> => {
    const inside = transactionScopeOf(transaction);
    let batch = open.get(inside);
    if (!batch) {
      const items: Item[] = [];
      const result = Promise.resolve().then(() => {
        open.delete(inside);
        return flush(inside, items);
      });
      batch = { items, result };
      open.set(inside, batch);
    }
    batch.items.push(item);
    return batch.result;
  };
}
