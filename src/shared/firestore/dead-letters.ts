import type { Firestore, Query } from '@google-cloud/firestore';
import type { Clock, Stored } from '../core/ports.ts';
import type { DeadLetterQuery, DeadLetterRecord, DeadLetterStore } from '../dead-letters/store.ts';
import { dueBy, firstDueAtMs, retryOrderOf } from './due-order.ts';
import { firestoreRecordStore, guarded, storedOf } from './records.ts';

type Document = DeadLetterRecord & { readonly retryOrder?: string | null };

const pathOf: Readonly<Record<string, string>> = { errorName: 'failure.name', errorCode: 'failure.code' };

function withoutOrder(stored: Stored<Document> | undefined): Stored<DeadLetterRecord> | undefined {
  if (!stored) return undefined;
  const { retryOrder: _, ...record } = stored.record;
  return { ...stored, record };
}

/**
 * Dead letters in `ptk-dead-letters`. Every query uses single-field indexes only, so it also works on a database whose indexes were not updated.
 * @param prefix put in front of the collection's name
 */
export function firestoreDeadLetterStore(db: Firestore, clock: Pick<Clock, 'nowMs'>, prefix = ''): DeadLetterStore {
  const collection = db.collection(`${prefix}ptk-dead-letters`);
  const records = firestoreRecordStore<Document>(db, clock, collection.path);
  const matching = (query: DeadLetterQuery): Query =>
    Object.entries(query).reduce<Query>((found, [name, value]) => found.where(pathOf[name] ?? name, '==', value), collection);
  return {
    get: async (id) => withoutOrder(await records.get(id)),
    async put(id, record, expected, keepMs) {
      const retryOrder = record.state === 'retrying' ? retryOrderOf(record, record.dueAtMs) : null;
      const result = await records.put(id, { ...record, retryOrder }, expected, keepMs);
      return 'conflict' in result ? { conflict: withoutOrder(result.conflict) } : result;
    },
    page: (query, limit, after) =>
      guarded(async () => {
        const ordered = matching(query).orderBy('__name__').limit(limit);
        const { docs } = await (after === undefined ? ordered : ordered.startAfter(after)).get();
        return docs.flatMap((document) => {
          const stored = withoutOrder(storedOf<Document>(document));
          return stored ? [{ ...stored, id: document.id }] : [];
        });
      }),
    count: (query) => guarded(async () => (await matching(query).count().get()).data().count),
    due: (owner, nowMs, limit) =>
      guarded(async () => (await dueBy(collection, owner, nowMs).limit(limit).select().get()).docs.map(({ id }) => id)),
    watch: (owner, onNext, onError) =>
      dueBy(collection, owner)
        .limit(1)
        .onSnapshot((found) => onNext(firstDueAtMs(found)), onError),
  };
}
