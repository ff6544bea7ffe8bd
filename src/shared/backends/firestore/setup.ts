import type { Firestore } from '@google-cloud/firestore';
import { gcloudIn } from '../../core/gcloud.ts';
import { migrateCommandFor } from '../../core/migrate-command.ts';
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
  const tableIfMissing = async ({ table, fields }: IndexDefinition) =>
    (await hasIndex(db, { table: `${prefix}${table}`, fields })) ? [] : [`${prefix}${table}`];
  try {
    const tables = new Set((await Promise.all(neededIndexes.map(tableIfMissing))).flat());
    if (tables.size === 0) return [];
    return [
      {
        what: `indexes of ${[...tables].join(', ')} are missing or still being built; unless Terraform manages them, this command applies all indexes and TTL policies`,
        command: migrateCommandFor(projectId, db.databaseId, prefix),
        stopsRelay: tables.has(`${prefix}ptk-outbox`),
        stopsDelays: tables.has(`${prefix}ptk-delays`),
      },
    ];
  } catch (error) {
    if (codeOf(error) !== grpcCode.notFound) throw storeError(error);
    const command = gcloudIn(projectId).createDatabase(db.databaseId);
    return [{ what: `the database ${db.databaseId} is missing`, command, stopsRelay: true }];
  }
}
