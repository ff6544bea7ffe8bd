import { createSemaphore, type Semaphore } from '../../../execution/semaphore.ts';
import type { TransactionSettings } from '../../store/store.ts';

/** Every column is selected as text, and named in snake case. `rows.ts` keeps both intact. */
export type Row = Readonly<Record<string, string | null>>;

/** Each placeholder appears once, in the order of the values. */
export type Statement = {
  readonly text: string;
  readonly values: (string | null)[];
  readonly isPrepared?: true;
  /** Its errors are expected, so it must not share a round trip with another transaction's COMMIT. */
  readonly mayFail?: true;
};

/**
 * One statement that may share a round trip with BEGIN or COMMIT. Its values may then become part of
 * the SQL text, which servers and tracers log, so they must not include a payload.
 */
export type Command = string | Statement;

export type Beginning = TransactionSettings & {
  /**
   * Called once there is a connection. Its commands run first, if possible with BEGIN.
   * @param limits an expression that sets the transaction's timeouts and durability. The first
   * command must select it, which saves a statement
   */
  readonly opening?: (limits: string) => readonly Command[] | Promise<readonly Command[]>;
};

/** An open transaction: a `pg` client, a PGlite transaction, or the result of an ORM adapter. */
export type Queryable = {
  query(
    text: string,
    values: (string | null)[],
  ): PromiseLike<{ readonly rows: readonly unknown[] }>;
};

/** A transaction that a driver has begun. Its calls throw the errors of the client. */
export type Session<Client> = {
  /** For the user's statements. */
  readonly client: Client;
  query(statement: Statement): Promise<readonly Row[]>;
  /** Runs statements without parameters, separated by semicolons. */
  script(text: string): Promise<void>;
  /** The rows of each command of `opening`. */
  readonly opened: readonly (readonly Row[])[];
  /** Commands to run last, if possible in the round trip of COMMIT. Their errors reject the commit. */
  readonly closing: Command[];
  /**
   * Commands to try instead of ROLLBACK if the work rejects. They must end the transaction. Absent
   * unless the driver `hasConcurrentTransactions`.
   */
  readonly undoing?: Command[] | undefined;
  /**
   * Present if the driver needs the transaction's identity before COMMIT. A statement that has just
   * returned the identity saves the driver a round trip.
   */
  readonly onIdentity?: ((identity: Row) => void) | undefined;
};

/**
 * Whose code runs in a transaction: that of a handler, of `ptk.transaction`, or only the toolkit's,
 * which is always READ COMMITTED.
 */
export type Owner = 'handler' | 'user' | 'toolkit';

/**
 * Runs statements without parameters, separated by semicolons, as one transaction.
 * @returns the rows of the last statement
 */
export type RunScript = (text: string) => Promise<readonly Row[]>;

/** How the store reaches Postgres. */
export interface Driver<Client extends Queryable = Queryable> {
  /**
   * Runs one statement in its own transaction. It never waits for a connection that the user holds.
   * @throws the error of the client
   */
  query(statement: Statement): Promise<readonly Row[]>;
  /**
   * Waits for a connection, and reserves it for the first `query` that `send` makes before it
   * returns. Absent if statements do not queue for a connection.
   */
  whenConnected?(send: () => void): void;
  /**
   * Commits if `work` resolves, and rolls back otherwise. A transaction that a failed statement has
   * aborted is rejected with 25P02.
   * @throws the error of `work` or of a rejected commit; STORE_UNAVAILABLE without a connection,
   * and then the commit may have been applied. For the owner `user`, such an error has
   * `committed: 'unknown'`
   */
  transaction<T>(
    owner: Owner,
    work: (session: Session<Client>) => Promise<T>,
    beginning?: Beginning,
  ): Promise<T>;
  /**
   * Lends `work` a new connection on which the client sets no timeout. Absent if the database has
   * only one connection.
   * @throws the error of the client or of `work`
   */
  untimed?<T>(work: (run: RunScript) => Promise<T>): Promise<T>;
  readonly handlerSlots: Semaphore;
  readonly hasConcurrentTransactions?: true;
  /**
   * Reports the payloads of a channel until `close`, and `undefined` whenever some may have been
   * missed. Called at most once.
   */
  listen(channel: string, onPayload: (payload: string | undefined) => void): void;
  /** Closes the connections that the driver has opened. */
  close(): Promise<void>;
}

const slotsByPool = new WeakMap<object, Semaphore>();

/**
 * The permits for handlers' transactions, shared by all connections of the toolkit that use a pool.
 */
export function handlerSlotsOf(pool: object, count: number): Semaphore {
  return slotsByPool.getOrInsertComputed(pool, () => createSemaphore(count));
}
