import type { CollectionReference, Query, QuerySnapshot } from '@google-cloud/firestore';
import { hash } from '../core/message.ts';
import type { RetryOwner } from '../dead-letters/store.ts';

/** A name and a number in one string that sorts by both (**wire**). A query on it needs no composite index. */
export const orderOf = (scope: string, number: number): string => `${scope}~${String(Math.floor(number)).padStart(16, '0')}`;

// Protection: a dead letter is retried only by its own consumer.
// Protection: a stored retry runs only in its own subscription.
const scopeOf = ({ consumer, subscription }: RetryOwner): string => hash(JSON.stringify([consumer, subscription])).slice(0, 32);

/** The field `retryOrder`: owner and due time. */
export const retryOrderOf = (owner: RetryOwner, dueAtMs: number): string => orderOf(scopeOf(owner), dueAtMs);

/** An owner's documents that are due at a timestamp, earliest first. */
export const dueBy = (collection: CollectionReference, owner: RetryOwner, atMs = Number.MAX_SAFE_INTEGER): Query =>
  collection.where('retryOrder', '>=', retryOrderOf(owner, 0)).where('retryOrder', '<=', retryOrderOf(owner, atMs)).orderBy('retryOrder');

export const firstDueAtMs = ({ docs: [first] }: Pick<QuerySnapshot, 'docs'>): number | undefined =>
  first && Number(first.get('retryOrder').split('~')[1]);
