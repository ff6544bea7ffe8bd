import type { Firestore } from '@google-cloud/firestore';
import { documentId } from '../core/message.ts';
import { duplicatesKeepMs, hourNameOf, type KeepDuplicates } from '../dedup/duplicates.ts';

/**
 * Stores duplicate counts in `ptk-duplicates`, one document per process and hour.
 * @param db not called until the first duplicate
 * @param prefix the collection name prefix
 */
export const duplicatesInFirestore = (db: () => Firestore, prefix: string): KeepDuplicates =>
  duplicatesInDocuments((path, fields) => db().doc(path).set(fields), prefix);

/** Like `duplicatesInFirestore`, with any function that writes a document. */
export const duplicatesInDocuments =
  (set: (path: string, fields: object) => Promise<unknown>, prefix: string): KeepDuplicates =>
  async ({ counter, hourAtMs, counts }) => {
    const collection = `${prefix}ptk-duplicates`;
    const fields = { v: 1, hourAt: new Date(hourAtMs), counts: { ...counts }, expireAt: new Date(hourAtMs + duplicatesKeepMs) };
    // Only this process writes the document, so overwriting never loses newer counts.
    await set(`${collection}/${documentId(counter, hourNameOf(hourAtMs))}`, fields);
  };
