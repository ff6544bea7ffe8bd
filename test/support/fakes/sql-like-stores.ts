/**
 * In-memory stores that behave like a SQL database, to check that their callers await each write
 * and end each savepoint.
 */

import { setImmediate as roundTrip } from 'node:timers/promises';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { type DelayRecord, ledgerKeyOf } from '../../../src/shared/delay/ledger.ts';
import type { DelayTransactions } from '../../../src/shared/delay/transactional.ts';
import type { Cursor } from '../../../src/shared/fifo/cursor.ts';
import type { FifoStore, FifoTransactions, Step } from '../../../src/shared/fifo/store.ts';
import type { Counter, Entry } from '../../../src/shared/outbox/decide.ts';
import { entryIdOf, type StreamStore } from '../../../src/shared/outbox/store.ts';

type Rows = Map<string, unknown>;

export type SqlTransaction = {
  /** Reads a row, including the transaction's own uncommitted writes. */
  get<Row>(key: string): Promise<Row | undefined>;
  /** Like the query builder of Knex or Drizzle, the statement is sent only when it is awaited. */
  set(key: string, row: unknown): PromiseLike<void>;
  /** @throws Error if another savepoint is open */
  savepoint(): { release(): PromiseLike<void>; rollBack(): PromiseLike<void> };
};

/** One table, and transactions on it that run one after the other. */
export function sqlDatabase() {
  let committed: Rows = new Map();
  /**
   * `before` runs before each statement, and may delay or fail it. Its argument is the key that is
   * written, or `RELEASE` or `ROLLBACK TO`.
   */
  const hooks = { before: (_statement: string): unknown => undefined };

  const statement = (name: string, apply: () => void): PromiseLike<void> => {
    const send = async () => {
      await roundTrip();
      await hooks.before(name);
      apply();
    };
    // biome-ignore lint/suspicious/noThenProperty: a lazy statement is a thenable
    return { then: (resolve, reject) => send().then(resolve, reject) };
  };

  /**
   * Runs `work` in a transaction.
   * @param beforeCommit sends the store's own statements after `work`, just before the commit
   */
  async function transaction<T>(
    work: (transaction: SqlTransaction) => Promise<T>,
    beforeCommit?: (result: T) => unknown,
  ): Promise<T> {
    let rows = new Map(committed);
    let saved: Rows | undefined;
    const result = await work({
      get: async <Row>(key: string) => rows.get(key) as Row | undefined,
      set: (key, row) => statement(key, () => rows.set(key, row)),
      savepoint() {
        if (saved) throw new Error('two steps are open');
        const before = new Map(rows);
        saved = before;
        const end = (name: string, left: () => Rows) =>
          statement(name, () => {
            if (saved !== before) throw new Error('the step has ended already');
            [rows, saved] = [left(), undefined];
          });
        return {
          release: () => end('RELEASE', () => rows),
          rollBack: () => end('ROLLBACK TO', () => before),
        };
      },
    });
    if (saved) throw new Error('a step was left open');
    const written = new Map(rows);
    await beforeCommit?.(result);
    committed = written;
    return result;
  }

  return {
    hooks,
    transaction,
    /** The committed rows whose keys begin with the prefix, in the order of their first write. */
    rows: <Row>(prefix: string) =>
      [...committed].flatMap(([key, row]) => (key.startsWith(prefix) ? [row as Row] : [])),
  };
}

export type SqlDatabase = ReturnType<typeof sqlDatabase>;

const stored = <R>(record: R | undefined) =>
  record && { record, version: '1', writtenAtMs: 0, nowMs: 0 };

/**
 * Transactions for ordered messages, with one savepoint per message.
 * @param isStale whether the database has aborted the current message's part of the transaction
 */
export function sqlFifoTransactions(
  db: SqlDatabase,
  cursors: FifoStore,
  isStale = () => false,
): FifoTransactions<SqlTransaction> {
  const begin = (transaction: SqlTransaction): Step<SqlTransaction> => {
    const { release, rollBack } = transaction.savepoint();
    return {
      transaction,
      marker: async (id) => stored(await transaction.get<DedupRecord>(`marker/${id}`)),
      mark: async (id, record) => transaction.set(`marker/${id}`, record),
      isStale,
      keep: async () => release(),
      discard: async () => rollBack(),
    };
  };
  return {
    async transact(cursorKey, work) {
      await db.transaction(
        (transaction) => work({ begin: () => begin(transaction) }),
        async ({ cursor, expected, ...change }) => {
          const store: RecordStore<Cursor> = cursors.beside(change);
          if (!('version' in (await store.put(cursorKey, cursor, expected, 'forever'))))
            throw new Error('the cursor has changed');
        },
      );
      return 'committed';
    },
  };
}

/** Builds a store that implements only `members`. The methods named in `others` reject. */
const only = <Port extends object>(
  members: Partial<Port>,
  others: readonly (keyof Port)[],
): Port => {
  const unexpected = (name: keyof Port) => () =>
    Promise.reject(new Error(`${String(name)} is not part of a transaction`));
  return {
    ...Object.fromEntries(others.map((name) => [name, unexpected(name)])),
    ...members,
  } as Port;
};

export const sqlStreams = only<StreamStore<SqlTransaction>>(
  {
    nowMs: () => 0,
    callsIn: () => undefined,
    async lookWithin(transaction, stream, group) {
      const counter = await transaction.get<Counter>(`counter/${stream}`);
      const entries = await Promise.all(
        group.map(({ key }) => transaction.get<Entry>(`entry/${entryIdOf({ stream, key })}`)),
      );
      return {
        state: counter ? { counter, version: `${counter.rev}` } : { absentAtMs: 100 },
        entries,
      };
    },
    async appendWithin(transaction, stream, { counter, entries }) {
      await transaction.set(`counter/${stream}`, counter);
      for (const entry of entries) await transaction.set(`entry/${entryIdOf(entry)}`, entry);
    },
    setWithin: async (transaction, id, entry) => transaction.set(`entry/${id}`, entry),
  },
  [
    'readClock',
    'look',
    'append',
    'markPublished',
    'find',
    'history',
    'dueStreams',
    'pending',
    'dueUnordered',
    'pendingUnordered',
    'claimUnordered',
    'note',
    'rejected',
    'watch',
  ],
);

export const sqlDelayTransactions = only<DelayTransactions<SqlTransaction>>(
  {
    lookWithin: (transaction, keys) =>
      Promise.all(
        keys.map(async (key) => ({
          nowMs: 0,
          stored: stored(await transaction.get<DelayRecord>(`delay/${key}`)),
        })),
      ),
    async setWithin(transaction, record) {
      await transaction.set(`delay/${ledgerKeyOf(record.id)}`, record);
    },
  },
  ['waitingWithKey'],
);
