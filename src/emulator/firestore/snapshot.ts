import { failedPrecondition, invalidArgument } from '../core/grpc.ts';
import { type Documents, inScope } from './documents.ts';
import { microsOf, type Timestamp } from './instants.ts';
import { mostMebibytes, mostVersions, type Past, reachMicros } from './past.ts';
import { parentOf } from './paths.ts';
import { type QueryResult, queryAmong } from './query.ts';
import type { QueryPlan, Scope } from './query-plan.ts';
import type { TextEquality } from './text-index.ts';
import type { StoredDocument } from './values.ts';

/** A view of the documents at one instant, valid until the next commit. */
export type Snapshot = {
  get(name: string): StoredDocument | undefined;
  query(plan: QueryPlan): QueryResult;
  readonly collectionsBelow: Documents['collectionsBelow'];
};

export function snapshotAt(atMicros: number, documents: Documents, past: Past): Snapshot {
  const replaced = past.replacedSince(atMicros);
  function* scan(scope: Scope, equalities?: readonly TextEquality[]): Iterable<StoredDocument> {
    for (const document of documents.scan(scope, equalities))
      if (document.updatedAtMicros <= atMicros) yield document;
    for (const document of replaced.values())
      if (inScope(scope, parentOf(document.name))) yield document;
  }
  return {
    get(name) {
      const present = documents.get(name);
      return present && present.updatedAtMicros <= atMicros ? present : replaced.get(name);
    },
    query: (plan) => queryAmong(plan, scan(plan.scope, plan.equalities)),
    collectionsBelow: (parent) => [
      ...new Set(
        Array.from(scan({ parent, collectionId: '', allDescendants: true }), ({ name }) =>
          parentOf(name),
        ),
      ),
    ],
  };
}

/**
 * Validates a read time, and returns it in microseconds.
 * @throws RpcError if production would reject the time, or its versions are no longer kept
 */
export function readableMicros(
  readTime: Timestamp,
  nowMicros: number,
  knownSinceMicros: number,
): number {
  const atMicros = microsOf(readTime);
  if (readTime.nanos % 1_000 !== 0) throw invalidArgument('read_time is finer than microseconds');
  if (atMicros > nowMicros) throw invalidArgument('read_time lies in the future');
  if (atMicros < nowMicros - reachMicros)
    throw failedPrecondition('read_time is too old: it lies more than an hour back');
  if (atMicros >= knownSinceMicros) return atMicros;
  const since = new Date(Math.ceil(knownSinceMicros / 1_000)).toISOString();
  throw failedPrecondition(
    `read_time is too old for the embedded emulator, which reads back to ${since}: ` +
      `it keeps the last ${mostVersions} replaced versions of a database, ${mostMebibytes} MiB at most, and none across a restart`,
  );
}
