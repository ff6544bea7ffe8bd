import type { Query } from '@google-cloud/firestore';
import { coordinationIds } from '../../core/coordination.ts';
import { encodeName, hash } from '../../core/message.ts';
import { ledgerKeyOf } from '../../delay/ledger.ts';
import { cursorKeyOf } from '../../fifo/cursor.ts';
import { unorderedIdOf } from '../../outbox/store.ts';
import { codeOf, grpcCode } from '../google/grpc.ts';
import type { ProbeNames, ProbeStore } from '../store/probes.ts';
import { dueBy } from './due-order.ts';
import { unlessConflict, withStoreErrors } from './errors.ts';
import type { FirestoreParts } from './parts.ts';
import { runQuery } from './queries.ts';
import { firestoreRecordStore } from './records.ts';
import { unchangedSince } from './versions.ts';

const hourMs = 3_600_000;
/** Bounds the query that also returns documents of other processes. */
const maxScanned = 2_000;

/** The lock is a coordination record. */
export function firestoreProbeStore({ db, clock, collection }: FirestoreParts): ProbeStore {
  const withId = (name: string, id: string) => collection(name).where('__name__', '==', id);
  const startingWith = (name: string, start: string) =>
    collection(name).orderBy('__name__').startAt(start).endAt(`${start}\uf8ff`);

  /** A probe whose index is missing is not sent, so there is nothing to find. */
  const found = async (query: Query, ...fields: string[]) => {
    try {
      return (await runQuery(query.select(...fields))).docs;
    } catch (error) {
      if (codeOf(error) === grpcCode.failedPrecondition) return [];
      throw error;
    }
  };

  const documentsOf = async (names: ProbeNames) => {
    const { consumer, streams, unordered, delayIds, sinceMs } = names;
    const scope = encodeName(consumer, 'the consumer');
    const entries = delayIds.map(ledgerKeyOf);
    const own = [
      withId('ptk-consumers', scope),
      startingWith('ptk-dedup', `${scope}~`),
      startingWith('ptk-cursors', `${scope}~`),
      collection('ptk-parked').where('consumer', '==', consumer).orderBy('dueAt'),
      collection('ptk-dead-letters').where('consumer', '==', consumer),
      dueBy(collection('ptk-retries'), names),
      ...streams.flatMap((stream) => [
        withId('ptk-streams', encodeName(stream, 'the stream')),
        withId('ptk-relays', coordinationIds.relayLease(stream)),
        startingWith('ptk-outbox', `${hash(stream)}~`),
        startingWith('ptk-parked', `${hash(cursorKeyOf(consumer, stream))}~`),
      ]),
      ...unordered.map((entry) => startingWith('ptk-outbox', unorderedIdOf(entry, ''))),
      ...entries.map((entry) => withId('ptk-delays', entry)),
    ];
    const hours = collection('ptk-duplicates')
      .where('hourAt', '>=', new Date(sinceMs - hourMs))
      .where('hourAt', '<=', new Date(sinceMs + hourMs))
      .orderBy('hourAt', 'desc');
    const [counts, ...others] = await Promise.all([
      found(hours.limit(maxScanned), 'counts'),
      ...own.map((query) => found(query)),
    ]);
    return [
      ...counts.filter((count) =>
        Object.keys(count.get('counts') ?? {}).some((label) => label.startsWith(`${scope}~`)),
      ),
      ...others.flat(),
    ];
  };

  return {
    locks: firestoreRecordStore(db, clock, collection('ptk-relays').path),
    removeLock: async (key, version) =>
      void (await unlessConflict(() =>
        collection('ptk-relays').doc(key).delete(unchangedSince(db, version)),
      )),
    erase: (names) =>
      withStoreErrors(async () => {
        const paths = new Set((await documentsOf(names)).map(({ ref }) => ref.path));
        await Promise.all([...paths].map((path) => db.doc(path).delete()));
        return paths.size;
      }),
  };
}
