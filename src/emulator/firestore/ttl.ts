import { RpcError } from '../core/grpc.ts';
import type { Database } from './database.ts';
import { fieldAt } from './fields.ts';
import { msOf, timestampOf } from './instants.ts';
import { parseFieldPath, rootOf } from './paths.ts';
import type { StoredDocument } from './values.ts';
import { deletion } from './writes.ts';

/** Names the timestamp field that holds the expiry time of a collection group's documents. */
export type TtlPolicy = { readonly collectionGroup: string; readonly field: string };

/**
 * Deletes the expired documents, each in its own commit as production does. A document that changes
 * during the sweep is kept. Returns the number of deleted documents.
 */
export async function sweepExpired(
  name: string,
  database: Database,
  policy: TtlPolicy,
  nowMs: number,
): Promise<number> {
  const path = parseFieldPath(policy.field);
  const hasExpired = ({ fields }: StoredDocument) => {
    const value = fieldAt(fields, path);
    return value?.valueType === 'timestampValue' && msOf(value.timestampValue) <= nowMs;
  };
  const scope = {
    parent: rootOf(name),
    collectionId: policy.collectionGroup,
    allDescendants: true,
  };
  const expired = [...database.documents.scan(scope)].filter(hasExpired);
  const deleted = await Promise.all(
    expired.map((document) => deleteIfUnchanged(database, document)),
  );
  return deleted.filter(Boolean).length;
}

async function deleteIfUnchanged(
  { commit }: Database,
  { name, updatedAtMicros }: StoredDocument,
): Promise<boolean> {
  const updateTime = timestampOf(updatedAtMicros);
  try {
    await commit([deletion(name, { conditionType: 'updateTime', updateTime })]);
    return true;
  } catch (error) {
    if (error instanceof RpcError) return false;
    throw error;
  }
}
