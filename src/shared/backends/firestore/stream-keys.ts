import type {
  CollectionReference,
  DocumentReference,
  DocumentSnapshot,
  Firestore,
} from '@google-cloud/firestore';
import type { SharingClock } from '../../core/shared-calls.ts';
import type { DedupRecord } from '../../dedup/decide.ts';
import { withStoreErrors } from './errors.ts';
import { fieldsOf, storedOf } from './records.ts';
import { sharedCallsOf } from './shared-calls.ts';
import { versionOf } from './versions.ts';

export type StreamKeys = ReturnType<typeof createStreamKeys>;

const versionIn = (snapshot?: DocumentSnapshot) =>
  snapshot?.updateTime && versionOf(snapshot.updateTime);

/**
 * The dedup records of one try of a stream's transaction.
 * @param readLocked reads in the transaction. Without it, the reads of many streams share a call,
 * and a precondition on each write replaces the read lock
 */
export function createStreamKeys(
  db: Firestore,
  clock: SharingClock,
  records: CollectionReference,
  readLocked?: (refs: DocumentReference[]) => Promise<readonly DocumentSnapshot[]>,
) {
  const snapshots = new Map<string, DocumentSnapshot>();
  const written = new Set<string>();
  const refOf = (id: string) => snapshots.get(id)?.ref ?? records.doc(id);
  const read = (ids: readonly string[]) =>
    (readLocked ?? sharedCallsOf(db, clock).read)(ids.map(refOf));
  return {
    refOf,
    /** @param following the ids to prefetch, if this id needs a read */
    async get(id: string, following?: () => readonly string[]) {
      if (!snapshots.has(id)) {
        // A precondition must keep the version that its message's decision was based on.
        const ids = [id, ...(following?.() ?? [])].filter((one) => !snapshots.has(one));
        for (const snapshot of await read(ids)) snapshots.set(snapshot.id, snapshot);
      }
      const snapshot = snapshots.get(id);
      return snapshot && storedOf<DedupRecord>(snapshot);
    },
    /** The call of the transaction that writes a record, unless it has changed since `get`. */
    writeOf(id: string, record: DedupRecord, keepMs: number) {
      const args = [refOf(id), fieldsOf(record, clock, keepMs)];
      const snapshot = snapshots.get(id);
      if (readLocked || !snapshot) return { name: 'set', args };
      written.add(id);
      const lastUpdateTime = snapshot.updateTime;
      return lastUpdateTime
        ? { name: 'update', args: [...args, { lastUpdateTime }] }
        : { name: 'create', args };
    },
    /**
     * Whether another run has written a record of `writeOf` since `get`.
     * @throws STORE_UNAVAILABLE
     */
    async haveChanged(): Promise<boolean> {
      if (written.size === 0) return false;
      const found = await withStoreErrors(() => read([...written]));
      return found.some((now) => versionIn(now) !== versionIn(snapshots.get(now.id)));
    },
  };
}
