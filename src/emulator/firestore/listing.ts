import { invalidArgument, unimplemented } from '../core/grpc.ts';
import { type Page, type Paging, pageByName } from '../core/paging.ts';
import type { Reader } from './database.ts';
import type { Timestamp } from './instants.ts';
import { idsBelow, nameField } from './paths.ts';
import { planQuery } from './query.ts';
import { isOrderedByName } from './query-limits.ts';
import type { StructuredQuery } from './structured-query.ts';
import { compareNames } from './text-order.ts';
import type { StoredDocument } from './values.ts';

export type ListDocumentsRequest = Paging & {
  readonly parent: string;
  readonly collectionId: string;
  readonly orderBy: string;
  readonly showMissing: boolean;
};

/**
 * Lists a collection's documents in name order. With `showMissing`, also lists the names of missing
 * documents that have descendants.
 */
export function listDocuments(
  reader: Reader,
  request: ListDocumentsRequest,
): Page<StoredDocument | string> {
  if (request.orderBy !== '') throw unimplemented('order_by of ListDocuments');
  const { rows } = reader.query(planQuery(request.parent, everythingIn(request.collectionId)));
  const found: (StoredDocument | string)[] = rows.map(({ document }) => document);
  if (request.showMissing) {
    const present = new Set(rows.map(({ document }) => document.name));
    const collection = `${request.parent}/${request.collectionId}`;
    const above = idsBelow(collection, reader.collectionsBelow(collection)).map(
      (id) => `${collection}/${id}`,
    );
    for (const name of above) if (!present.has(name)) found.push(name);
  }
  return pageOf(found, request);
}

/**
 * The ids of a parent's direct subcollections, including those that contain only nested documents.
 */
export function listCollectionIds(
  reader: Reader,
  request: Paging & { parent: string },
): Page<string> {
  return pageOf(idsBelow(request.parent, reader.collectionsBelow(request.parent)), request);
}

export type PartitionRequest = Paging & {
  readonly parent: string;
  readonly structuredQuery: StructuredQuery | null;
  readonly partitionCount: string;
  readonly readTime: Timestamp | null;
};

/**
 * Up to `partition_count` document names that split a collection group into parts of about equal
 * size.
 */
export function partitionPoints(
  reader: Reader,
  { parent, structuredQuery, partitionCount, ...paging }: PartitionRequest,
): Page<string> {
  const cuts = Number(partitionCount);
  if (cuts <= 0) throw invalidArgument(`partition_count is ${partitionCount}; it must be above 0`);
  if (!structuredQuery || !isWholeGroup(structuredQuery))
    throw invalidArgument(
      `PartitionQuery needs a structured query of a collection group by ${nameField} and nothing else`,
    );
  const { rows } = reader.query(planQuery(parent, structuredQuery));
  const parts = Math.min(cuts + 1, rows.length);
  const points = Array.from(
    { length: Math.max(parts - 1, 0) },
    (_, cut) => rows[Math.floor(((cut + 1) * rows.length) / parts)],
  );
  return pageOf(
    points.flatMap((row) => row?.document.name ?? []),
    paging,
  );
}

function isWholeGroup(query: StructuredQuery): boolean {
  const { from, where, startAt, endAt, offset, limit, findNearest } = query;
  const isNarrowed = where || startAt || endAt || offset !== 0 || limit || findNearest;
  return from[0]?.allDescendants === true && isOrderedByName(query) && !isNarrowed;
}

export function nameOf(listed: StoredDocument | string): string {
  return typeof listed === 'string' ? listed : listed.name;
}

/** A query for all documents of a collection, ordered by name. */
export function everythingIn(collectionId: string): StructuredQuery {
  const from = [{ collectionId, allDescendants: false }];
  const orderBy = [{ field: { fieldPath: nameField }, direction: 'ASCENDING' }];
  return {
    from,
    select: null,
    where: null,
    orderBy,
    startAt: null,
    endAt: null,
    offset: 0,
    limit: null,
    findNearest: null,
  };
}

const pageOf = <Item extends StoredDocument | string>(items: readonly Item[], paging: Paging) =>
  pageByName(items, nameOf, paging, { compare: compareNames });
