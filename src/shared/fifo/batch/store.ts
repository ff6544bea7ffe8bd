import type { Version } from '../../core/ports.ts';
import type { HandlerTransactions, HandlerWrites } from '../../dedup/transactions.ts';
import type { Cursor } from '../cursor.ts';
import type { CursorWrite } from '../store.ts';

type KeyedCursorWrite = Omit<CursorWrite, 'park'> & { readonly key: string };

export type BatchWrites = HandlerWrites<KeyedCursorWrite>;
export type BatchTransactions<Transaction> = HandlerTransactions<Transaction, KeyedCursorWrite>;

/** A unit's write of a cursor; see `UnitWrites`. */
export interface UnitCursor {
  readonly key: string;
  readonly expected: Version;
  readonly final: Cursor;
  /** What is committed instead if the work is unsuccessful. */
  readonly claim: Cursor;
  /** Receives the version that `final` gets. */
  onVersion(version: Version): void;
}
