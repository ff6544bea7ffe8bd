import type { Revised, Stored, Version } from '../../core/ports.ts';
import type { DedupRecord } from '../../dedup/decide.ts';
import type { DelayRecord } from '../../delay/ledger.ts';
import type { DeadLetterRecord } from '../../failures/dead-letters/store.ts';
import type { RetryRecord } from '../../failures/retries/store.ts';
import type { ConsumerRecord } from '../../fifo/joining/consumers.ts';
import type { ListedRecords } from '../../fifo/retention/stream-records.ts';
import type { Parked } from '../../fifo/store.ts';
import type { StoredEntry } from './rows.ts';

/** Records that are listed without `message.data`, which may be a megabyte each. */
interface ReplaceableRecords<R> extends ListedRecords<R> {
  /** Writes a listed record if it still has this version. @returns whether it was written */
  replace(id: string, record: R, version: Version, keepMs: number | 'forever'): Promise<boolean>;
}

export type ListedPayload = Omit<Stored<unknown>, 'record'> & { readonly id: string };

export interface PayloadScan {
  /** Up to `limit` payloads after the id `after`, in a fixed order. Only the last page is empty. */
  list(limit: number, after?: string): Promise<readonly ListedPayload[]>;
  /** The text before the first line feed; `undefined` if the beginning of the payload is gone. */
  firstLine(id: string): Promise<string | undefined>;
  /**
   * Deletes all of a payload at once; with `version`, only if it has not been stored again.
   * @returns false if it has
   */
  remove(id: string, version?: Version): Promise<boolean>;
}

/**
 * Reads every record by id, which needs no index, for the commands that remove data. Records in a
 * later format are listed too. Every call throws STORE_UNAVAILABLE.
 */
export interface RecordScans {
  readonly outbox: ReplaceableRecords<StoredEntry>;
  readonly parked: ReplaceableRecords<Parked>;
  readonly delays: ListedRecords<DelayRecord>;
  readonly retries: ListedRecords<RetryRecord>;
  readonly deadLetters: ListedRecords<DeadLetterRecord>;
  readonly dedup: ListedRecords<DedupRecord>;
  readonly consumers: ListedRecords<ConsumerRecord>;
  readonly services: ListedRecords<unknown>;
  readonly relays: ListedRecords<Revised>;
  readonly payloads: PayloadScan;
}
