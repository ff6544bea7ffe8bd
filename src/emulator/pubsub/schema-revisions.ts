import { hash } from 'node:crypto';
import { invalidArgument, RpcError, status } from '../core/grpc.ts';
import { type Timestamp, timestampOf } from './messages.ts';
import { missing } from './names.ts';
import type { Definition } from './schema-definition.ts';

/** A schema revision in its wire format. */
export type Revision = Definition & {
  readonly name: string;
  readonly revisionId: string;
  readonly revisionCreateTime: Timestamp;
};

export type Schema = {
  readonly name: string;
  /** The schema's revisions, newest first. */
  readonly revisions: readonly Revision[];
  /**
   * All revision ids, oldest first. Includes deleted revisions, because a topic may still name one
   * as the first or last revision that it accepts.
   */
  readonly ids: readonly string[];
};

const maxRevisions = 20;

/** Returns the newest revision if no id is given. @throws NOT_FOUND */
export function revisionOf({ name, revisions }: Schema, id?: string): Revision {
  const found = revisions.find(({ revisionId }) => id === undefined || revisionId === id);
  if (!found) throw missing('revision', `${name}@${id}`);
  return found;
}

export function withRevision(
  { name, revisions, ids }: Schema,
  { type, definition }: Definition,
  nowMs: number,
): Schema {
  if (revisions.length >= maxRevisions)
    throw new RpcError(
      status.RESOURCE_EXHAUSTED,
      `schema ${name} has ${maxRevisions} revisions; delete one first`,
    );
  const revisionId = hash('sha256', [name, ids.length, nowMs, definition].join()).slice(0, 8);
  const revision = { name, type, definition, revisionId, revisionCreateTime: timestampOf(nowMs) };
  return { name, revisions: [revision, ...revisions], ids: [...ids, revisionId] };
}

export function withoutRevision(schema: Schema, revision: Revision): Schema {
  if (schema.revisions.length === 1)
    throw invalidArgument(
      `${revision.revisionId} is the only revision of ${schema.name}; delete the schema instead`,
    );
  return { ...schema, revisions: schema.revisions.filter((one) => one !== revision) };
}

/**
 * The revisions from `first` to `last`, newest first. An empty id leaves that end of the range
 * open.
 */
export function revisionsBetween(
  { revisions, ids }: Schema,
  first: string,
  last: string,
): Revision[] {
  const within = ids.slice(
    first ? ids.indexOf(first) : 0,
    last ? ids.indexOf(last) + 1 : ids.length,
  );
  return revisions.filter(({ revisionId }) => within.includes(revisionId));
}
