import type { Firestore } from '@google-cloud/firestore';
import { gcloudIn } from '../core/gcloud.ts';
import { codeOf, grpcCode } from '../google/grpc.ts';
import type { IndexDefinition } from '../store/inspection.ts';
import type { SetupFault } from '../store/store.ts';
import { storeError } from './errors.ts';
import { hasIndex } from './inspection.ts';

/** The composite indexes of `terraform/firestore.indexes.json` without which messages get stuck. */
export const neededIndexes: readonly IndexDefinition[] = [
  { table: 'ptk-outbox', fields: ['state', 'stream', 'nextAttemptAt'] },
  { table: 'ptk-outbox', fields: ['state', 'stream', 'epoch', 'seq'] },
  { table: 'ptk-parked', fields: ['consumer', 'dueAt'] },
  { table: 'ptk-parked', fields: ['consumer', 'stream', 'epoch', 'seq'] },
  { table: 'ptk-delays', fields: ['state', 'shard', 'dueAt'] },
];

/** Costs one read for each index. @throws STORE_UNAVAILABLE */
export async function checkFirestoreSetup(
  db: Firestore,
  prefix: string,
  projectId: string,
): Promise<SetupFault[]> {
  const gcloud = gcloudIn(projectId);
  const faultsOf = async ({ table, fields }: IndexDefinition): Promise<SetupFault[]> => {
    const index = { table: `${prefix}${table}`, fields };
    if (await hasIndex(db, index)) return [];
    const command = gcloud.createIndex(db.databaseId, index.table, fields);
    const what = `an index of ${index.table} is missing`;
    return [{ what, command, stopsRelay: table === 'ptk-outbox' }];
  };
  try {
    return (await Promise.all(neededIndexes.map(faultsOf))).flat();
  } catch (error) {
    if (codeOf(error) !== grpcCode.notFound) throw storeError(error);
    const command = gcloud.createDatabase(db.databaseId);
    return [{ what: `the database ${db.databaseId} is missing`, command, stopsRelay: true }];
  }
}
