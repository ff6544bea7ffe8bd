import { randomUUID } from 'node:crypto';
import { FieldValue, Firestore, type Transaction } from '@google-cloud/firestore';
import type { Message } from '../../src/shared/core/message.ts';
import type { Line } from './decide.ts';

/** Used only to build document references. This client makes no requests. */
const orders = new Firestore({ projectId: process.env.GOOGLE_CLOUD_PROJECT ?? '' }).collection(
  'orders',
);

/**
 * Appends a line to its order. Each run appends a unique entry, so a duplicate effect is visible.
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
