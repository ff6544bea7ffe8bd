import { RpcError, status } from '../core/grpc.ts';
import type { Change } from './documents.ts';
import type { StoredDocument } from './values.ts';
import { type CommitPlan, targetOf, type Write } from './writes.ts';

/** The documents that a commit must lock exclusively, by name, with the planned change of each. */
export type WriteLocks = ReadonlyMap<string, Change>;

/**
 * The write locks that a commit needs. Preconditions are checked while the locks are held, so a
 * commit needs its locks even if a precondition fails now. An invalid commit needs none.
 */
export function writeLocksOf(
  writes: readonly Write[],
  plan: (writes: readonly Write[]) => CommitPlan,
  read: (name: string) => StoredDocument | undefined,
): WriteLocks {
  let changes: WriteLocks = new Map();
  try {
    changes = plan(writes).changes;
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    if (error.code === status.INVALID_ARGUMENT) return changes;
  }
  const unchanged = (name: string): Change => ({ name, before: read(name), after: read(name) });
  const names = writes.filter(({ operation }) => operation !== undefined).map(targetOf);
  return new Map(names.map((name) => [name, changes.get(name) ?? unchanged(name)]));
}
