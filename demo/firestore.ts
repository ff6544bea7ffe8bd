import type { Transaction } from '@google-cloud/firestore';
import { firestoreClient } from '../src/low-level/firestore-client.ts';
import { firestoreStreamStore } from '../src/shared/backends/firestore/streams.ts';
import { system } from '../src/shared/core/time.ts';
import type { Effect } from './check.ts';
import type { DemoDatabase } from './database.ts';

/** References of a client that has made no call yet need the project to be given. */
export function demoFirestore(projectId: string): DemoDatabase {
  const db = firestoreClient({ projectId, databaseId: '(default)' });
  const effects = db.collection('ptk-demo-effects');
  return {
    place: 'documents in ptk-demo-effects',
    streams: () => firestoreStreamStore(db, system.clock),
    async record(effect, transaction) {
      if (transaction) (transaction as Transaction).create(effects.doc(), effect);
      else await effects.doc().create(effect);
    },
    count: async () => (await effects.count().get()).data().count,
    effects: async () =>
      (await effects.get()).docs.map((one) => ({
        ...(one.data() as Omit<Effect, 'committedAt'>),
        committedAt: one.createTime,
      })),
    close: () => db.terminate(),
  };
}
