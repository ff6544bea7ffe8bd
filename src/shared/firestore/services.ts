import type { Firestore } from '@google-cloud/firestore';
import type { Clock } from '../core/ports.ts';
import type { ServiceRecord, ServiceStore } from '../services/store.ts';
import { withStoreErrors } from './errors.ts';
import { firestoreRecordStore, storedOf } from './records.ts';

/** The registry in `ptk-services`. Its query needs no index. */
export function firestoreServiceStore(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix: string,
): ServiceStore {
  const collection = db.collection(`${prefix}ptk-services`);
  return {
    ...firestoreRecordStore<ServiceRecord>(db, clock, collection.path),
    list: (limit) =>
      withStoreErrors(async () =>
        (await collection.limit(limit).get()).docs.flatMap((document) => storedOf(document) ?? []),
      ),
  };
}
