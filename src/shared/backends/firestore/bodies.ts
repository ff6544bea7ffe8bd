import type { CollectionReference, Firestore, WriteBatch } from '@google-cloud/firestore';
import type { Clock, PayloadRef, RecordStore, Revised, Version } from '../../core/ports.ts';
import { chunkId, chunksOf } from '../../delay/payloads.ts';
import {
  decideBodyChange,
  endedMeanwhile,
  ownBodyOf,
} from '../../failures/dead-letters/decide-body.ts';
import type { BodyHolder, StoredMessage } from '../../failures/dead-letters/store.ts';
import { unlessConflict, withStoreErrors } from './errors.ts';
import { listedRecords } from './listed-records.ts';
import { expireAtMsOf } from './payloads.ts';
import { expiryOf, recordStoreFactory } from './records.ts';
import { unchangedSince } from './versions.ts';

/** The records of a collection, whose large bodies change in the same commits. */
export function recordsWithBodies<R extends Revised & BodyHolder & { readonly dueAtMs: number }>(
  db: Firestore,
  collection: CollectionReference,
  clock: Pick<Clock, 'nowMs'>,
  prefix: string,
) {
  const payloads = db.collection(`${prefix}ptk-payloads`);
  const recordsWith = recordStoreFactory<R>(db, clock, collection.path, {});
  const plain = recordsWith();
  const chunksIn = (body: PayloadRef) =>
    Array.from({ length: chunksOf(body) }, (_, index) => payloads.doc(chunkId(body, index)));
  const deleteIn = (batch: WriteBatch, body: PayloadRef) => {
    for (const chunk of chunksIn(body)) batch.delete(chunk);
  };

  const records: RecordStore<R> = {
    get: plain.get,
    put(id, record, expected, keepMs) {
      const change = decideBodyChange(record, expected, keepMs, clock.nowMs());
      if (!change) return plain.put(id, record, expected, keepMs);
      const { keep, drop, isNew } = change;
      const reading = async () =>
        keep ? db.getAll(...chunksIn(keep), { fieldMask: ['expireAt'] }) : [];
      return withStoreErrors(reading).then((chunks) => {
        if (isNew && chunks.some(({ exists }) => !exists)) throw endedMeanwhile(id);
        const leastMs = expiryOf(clock, change.leastMs).getTime();
        const expireAt = expiryOf(clock, change.keepMs);
        return recordsWith((batch) => {
          if (drop) deleteIn(batch, drop);
          for (const chunk of chunks)
            if (chunk.exists && expireAtMsOf(chunk) < leastMs)
              batch.update(chunk.ref, { expireAt });
        }).put(id, record, expected, keepMs);
      });
    },
  };

  const removeAlone = listedRecords(collection).remove;
  return {
    records,
    remove(id: string, version: Version, message?: StoredMessage | null): Promise<boolean> {
      const body = ownBodyOf(message);
      if (!body) return removeAlone(id, version);
      const batch = db.batch();
      batch.delete(collection.doc(id), unchangedSince(db, version));
      deleteIn(batch, body);
      return unlessConflict(() => batch.commit()).then((written) => written !== undefined);
    },
  };
}
