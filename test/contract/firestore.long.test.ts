import { firestoreRecordStore } from '../../src/shared/firestore/records.ts';
import { firestoreDatabases } from '../support/databases.ts';
import { patientSystem as system } from '../support/patient-system.ts';
import { recordStoreSuite } from './record-store.ts';

const databases = await firestoreDatabases();

recordStoreSuite('firestore', async () => ({
  store: firestoreRecordStore(databases.open().client(), system.clock, 'ptk-dedup'),
  close: async () => {},
}));
