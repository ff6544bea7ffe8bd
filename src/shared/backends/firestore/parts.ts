import type { CollectionReference, Firestore } from '@google-cloud/firestore';
import type { Clock } from '../../core/ports.ts';

export type FirestoreParts = {
  readonly db: Firestore;
  readonly clock: Pick<Clock, 'nowMs'>;
  /** Prepends the store's prefix to the name. */
  collection(name: string): CollectionReference;
};
