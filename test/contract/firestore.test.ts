import { system } from '../../src/shared/core/time.ts';
import { firestoreRecordStore } from '../../src/shared/firestore/records.ts';
import { firestoreDatabases } from '../support/databases.ts';
import { recordStoreSuite } from './record-store.ts';

const databases = await firestoreDatabases();

recordStoreSuite('firestore', async () => ({
  store: firestoreRecordStore(databases.open().client(), system.clock, 'ptk-dedup'),
  close: async () => {},
}));
