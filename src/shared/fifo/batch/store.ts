import type { HandlerTransactions, HandlerWrites } from '../../dedup/transactions.ts';
import type { CursorWrite } from '../store.ts';

type KeyedCursorWrite = Omit<CursorWrite, 'park'> & { readonly key: string };

export type BatchWrites = HandlerWrites<KeyedCursorWrite>;
export type BatchTransactions<Transaction> = HandlerTransactions<Transaction, KeyedCursorWrite>;
