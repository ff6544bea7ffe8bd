import type { Stored } from '../core/ports.ts';
import type { DedupRecord } from '../dedup/decide.ts';
import type { CursorWrite } from '../fifo/store.ts';

/** What a batch writes after its handler. */
export type BatchWrites = {
  readonly records: readonly { readonly documentId: string; readonly record: DedupRecord; readonly keepMs: number }[];
  readonly cursors: readonly (Omit<CursorWrite, 'park'> & { readonly key: string })[];
};

export type BatchWork<Transaction> = (
  /** In the order of their ids. */
  markers: readonly (Stored<DedupRecord> | undefined)[],
  transaction: Transaction,
) => Promise<BatchWrites | undefined>;

/** Commits the user's writes with the dedup records and stream cursors of many messages. It needs no savepoints: a batch that fails is rolled back whole. */
export interface BatchTransactions<Transaction> {
  /**
   * One attempt: reads the records, runs the work, and commits the work's own writes with those that it returns. If it returns nothing, nothing is
   * written. Of two transactions that read and write one record, present or absent, at most one commits on the same read. Cursors are not read: the
   * commit fails unless each still has its expected version.
   * @returns `contended` if another transaction won or a read was aborted; nothing was written
   * @throws STORE_UNAVAILABLE, and then the commit may have been applied; or the error of the work, of a refused write or of a changed cursor
   */
  transact(documentIds: readonly string[], work: BatchWork<Transaction>): Promise<'committed' | 'nothing' | 'contended'>;
  /** As `InboxStore.isBusy`. */
  isBusy?(): boolean;
}
