import type { Stored, Version } from '../core/ports.ts';
import type { DelayRecord } from '../delay/ledger.ts';
import type { Cursor } from '../fifo/cursor.ts';
import type { Counter, RelayLease } from '../outbox/decide.ts';

export type Listed<R> = Stored<R> & { readonly id: string };

/** Records that can be listed by id and deleted. @throws STORE_UNAVAILABLE */
export interface ListedRecords<R> {
  /** Up to `limit` records whose ids begin with `prefix`, in the order of their ids. */
  list(prefix: string, limit: number, after?: string): Promise<readonly Listed<R>[]>;
  /** Deletes a record if it still has this version. @returns whether it was deleted */
  remove(id: string, version: Version): Promise<boolean>;
}

/**
 * What origins and the expiry of streams need from a database. The reads take no locks. Given a
 * transaction, they need no second connection.
 */
export interface StreamRecords<Transaction> {
  readonly counters: ListedRecords<Counter>;
  readonly cursors: ListedRecords<Cursor>;
  relayRecord(key: string, transaction?: Transaction): Promise<Stored<RelayLease> | undefined>;
  /** The ledger entries with these keys, in the given order. */
  delays(
    keys: readonly string[],
    transaction?: Transaction,
  ): Promise<readonly (Stored<DelayRecord> | undefined)[]>;
  /** Whether a stream has pending outbox entries. */
  hasPending(stream: string, transaction?: Transaction): Promise<boolean>;
}
