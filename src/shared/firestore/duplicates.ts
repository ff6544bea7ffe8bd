import type { Firestore } from '@google-cloud/firestore';
import { documentId } from '../core/message.ts';
import { duplicatesKeepMs, hourNameOf, type KeepDuplicates } from '../dedup/duplicates.ts';

/**
 * In `ptk-duplicates`, a document a process and hour.
 * @param db called with the first duplicate
 * @param prefix in front of the collection's name
 */
export const duplicatesInFirestore = (db: () => Firestore, prefix: string): KeepDuplicates =>
  duplicatesInDocuments((path, fields) => db().doc(path).set(fields), prefix);

/** The same by any way to write a document. */
export const duplicatesInDocuments =
  (set: (path: string, fields: object) => Promise<unknown>, prefix: string): KeepDuplicates =>
  async ({ counter, hourAtMs, counts }) => {
    const collection = `${prefix}ptk-duplicates`;
    const fields = { v: 1, hourAt: new Date(hourAtMs), counts: { ...counts }, expireAt: new Date(hourAtMs + duplicatesKeepMs) };
    // Only this counter writes the document, so what was there is older.
    await set(`${collection}/${documentId(counter, hourNameOf(hourAtMs))}`, fields);
  };
