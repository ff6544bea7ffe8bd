import { documentId } from '../core/message.ts';
import { duplicatesKeepMs, hourNameOf, type KeepDuplicates } from '../dedup/duplicates.ts';

/**
 * Stores duplicate counts in `ptk-duplicates`, one document per process and hour.
 * @param set creates or overwrites a document
 * @param prefix the collection name prefix
 */
export const duplicatesInFirestore =
  (set: (path: string, fields: object) => Promise<unknown>, prefix: string): KeepDuplicates =>
  async ({ counter, hourAtMs, counts }) => {
    const collection = `${prefix}ptk-duplicates`;
    const fields = {
      v: 1,
      hourAt: new Date(hourAtMs),
      counts: { ...counts },
      expireAt: new Date(hourAtMs + duplicatesKeepMs),
    };
    // Only this process writes the document, so overwriting never loses newer counts.
    await set(`${collection}/${documentId(counter, hourNameOf(hourAtMs))}`, fields);
  };
