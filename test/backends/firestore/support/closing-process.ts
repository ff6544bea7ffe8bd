import { Firestore, setLogFunction } from '@google-cloud/firestore';
import { firestoreClient } from '../../../../src/low-level/firestore-client.ts';
import { firestoreRecordStore } from '../../../../src/shared/backends/firestore/records.ts';
import { system } from '../../../../src/shared/core/time.ts';

/**
 * A program that closes its Firestore client while a read waits for a retry, and should then exit.
 */
const [made, projectId = ''] = process.argv.slice(2);
const settings = { projectId };
const db = made === 'firestoreClient' ? firestoreClient(settings) : new Firestore(settings);
setLogFunction((line) => {
  if (line.includes('Received initial error'))
    setImmediate(() => void db.terminate().then(() => console.log('closed')));
});
const read =
  made === 'unpatched' ? db.doc('a/b').get() : firestoreRecordStore(db, system.clock, 'a').get('b');
read.catch(() => undefined);
