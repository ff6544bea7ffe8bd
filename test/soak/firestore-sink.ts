import { randomUUID } from 'node:crypto';
import { FieldValue, Firestore, type Transaction } from '@google-cloud/firestore';
import type { Message } from '../../src/shared/core/message.ts';
import type { Line } from './decide.ts';

/** For names of documents alone; it makes no call. */
const orders = new Firestore({ projectId: process.env.GOOGLE_CLOUD_PROJECT ?? '' }).collection(
  'orders',
);

/**
 * Appends a line to its order. Each run appends an entry of its own, so that a second effect shows.
 */
export default async function book(
  { data }: Message,
  { transaction }: { readonly transaction: Transaction },
): Promise<void> {
  const { order, line }: Line = JSON.parse(Buffer.from(data).toString());
  transaction.set(
    orders.doc(order),
    { lines: FieldValue.arrayUnion(`${line} ${randomUUID().slice(0, 8)}`) },
    { merge: true },
  );
}
