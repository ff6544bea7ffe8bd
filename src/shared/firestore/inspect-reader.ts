import type {
  DocumentReference,
  DocumentSnapshot,
  Firestore,
  Query,
  QueryDocumentSnapshot,
  Timestamp,
} from '@google-cloud/firestore';
import { malformed } from '../core/errors.ts';
import { tryParseJson } from '../core/json.ts';
import { consumerIn, encodeName } from '../core/message.ts';
import { afterNames } from '../core/names.ts';
import type { Clock, Stored } from '../core/ports.ts';
import { codeOf, grpcCode } from '../google/grpc.ts';
import type { Count, LimitedRows, ReadSummary, RowPage, Written } from '../store/inspection.ts';
import { storeError, withStoreErrors } from './errors.ts';
import { idField } from './records.ts';
import { unchangedSince, versionOf } from './versions.ts';

/** Firestore bills a count as one read for each 1,000 index entries. */
const countedPerRead = 1_000;

export type Reader = ReturnType<typeof createReader>;
type RowOf<Row> = (document: QueryDocumentSnapshot) => Row | undefined;

/**
 * Runs the queries of one inspection, counts the documents that they read and tracks the store's
 * clock. Each query throws STORE_UNAVAILABLE.
 */
export function createReader(db: Firestore, clock: Pick<Clock, 'nowMs'>, prefix: string) {
  let reads = 0;
  let storeMs: number | undefined;
  let lacksIndex = false;
  const collection = (name: string) => db.collection(`${prefix}${name}`);
  const nowMs = () => storeMs ?? clock.nowMs();

  async function run<T extends { readonly readTime: Timestamp }>(
    query: { get(): Promise<T> },
    cost: (found: T) => number,
  ) {
    try {
      const found = await query.get();
      reads += Math.max(cost(found), 1);
      storeMs = Math.max(storeMs ?? 0, found.readTime.toMillis());
      return found;
    } catch (error) {
      // An index that Terraform has not created yet empties one list, not the whole page.
      if (codeOf(error) !== grpcCode.failedPrecondition) throw storeError(error);
      lacksIndex = true;
      return undefined;
    }
  }

  /** In the order asked for. A missing document costs a read too. */
  async function documents(
    refs: readonly DocumentReference[],
    fields: readonly string[],
  ): Promise<DocumentSnapshot[]> {
    if (refs.length === 0) return [];
    const found = await withStoreErrors(async () => db.getAll(...refs, { fieldMask: [...fields] }));
    reads += found.length;
    storeMs = Math.max(storeMs ?? 0, ...found.map(({ readTime }) => readTime.toMillis()));
    return found;
  }

  /**
   * A query must select the fields that it orders by: otherwise the client cannot resume a broken
   * stream, and ends the process.
   */
  const list = async (query: Query): Promise<QueryDocumentSnapshot[]> =>
    (await run(query, ({ size }) => size))?.docs ?? [];

  /** The first documents of a query, without those for which `rowOf` returns nothing. */
  async function some<Row>(
    query: Query,
    limit: number,
    rowOf: RowOf<Row>,
  ): Promise<LimitedRows<Row>> {
    const found = await list(query.limit(limit + 1));
    return {
      rows: found.slice(0, limit).flatMap((document) => rowOf(document) ?? []),
      isMore: found.length > limit,
    };
  }

  function listAfter(query: Query, orders: string[], limit: number, after: string | undefined) {
    const ordered = query.orderBy(idField);
    return list(
      (after === undefined
        ? ordered
        : ordered.startAfter(...decodePageCursor(db, after, orders.length + 1))
      ).limit(limit + 1),
    );
  }

  /** @param orders the fields that the query orders by; the id follows them */
  const page = async <Row>(
    query: Query,
    orders: string[],
    limit: number,
    after: string | undefined,
    rowOf: RowOf<Row>,
  ) => sliceOf(await listAfter(query, orders, limit, after), orders, limit, rowOf);

  /** One page of several queries that order by the same timestamp. Each may read a whole page. */
  async function pageByTime<Row>(
    queries: Query[],
    order: string,
    limit: number,
    after: string | undefined,
    rowOf: RowOf<Row>,
  ) {
    const found = (
      await Promise.all(queries.map((query) => listAfter(query, [order], limit, after)))
    ).flat();
    // A document that changes between the queries may be in two of them.
    const once = [...new Map(found.map((document) => [document.id, document])).values()];
    once.sort(
      (one, other) =>
        one.get(order).toMillis() - other.get(order).toMillis() || (one.id < other.id ? -1 : 1),
    );
    return sliceOf(once, [order], limit, rowOf);
  }

  /** `undefined` without its index. */
  async function countIfIndexed(query: Query, limit: number): Promise<Count | undefined> {
    const counted = await run(query.limit(limit + 1).count(), (found) =>
      Math.ceil(found.data().count / countedPerRead),
    );
    const count = counted?.data().count;
    return count === undefined
      ? undefined
      : { count: Math.min(count, limit), isMore: count > limit };
  }

  const count = async (query: Query, limit: number): Promise<Count> =>
    (await countIfIndexed(query, limit)) ?? { count: 0, isMore: false };

  /**
   * Ids begin with the consumer, so this jumps from one consumer to the next, for one read each.
   */
  async function consumers(
    name: 'ptk-cursors' | 'ptk-dedup',
    limit: number,
    after?: string,
  ): Promise<readonly string[]> {
    const ids = collection(name).orderBy(idField).limit(1).select();
    const found: string[] = [];
    for (
      let from = after === undefined ? '' : encodeName(after, 'the consumer'), jumps = 0;
      jumps < limit;
      jumps++
    ) {
      const [document] = await list(
        from === '' ? ids : ids.startAfter(`${from}${afterNames}${afterNames}`),
      );
      if (!document) break;
      from = document.id.split('~')[0] || document.id;
      const consumer = consumerIn(document.id);
      if (consumer !== undefined) found.push(consumer);
    }
    return found;
  }

  async function fetchNowMs(): Promise<number> {
    // This document never exists.
    if (storeMs === undefined) await documents([collection('ptk-streams').doc(afterNames)], ['v']);
    return nowMs();
  }

  const summary = (): ReadSummary => ({ reads, nowMs: nowMs(), lacksIndex });
  return {
    collection,
    documents,
    list,
    some,
    page,
    pageByTime,
    count,
    countIfIndexed,
    consumers,
    nowMs,
    fetchNowMs,
    summary,
  };
}

function sliceOf<Row>(
  found: QueryDocumentSnapshot[],
  orders: string[],
  limit: number,
  rowOf: RowOf<Row>,
): RowPage<Row> {
  const last = found.length > limit ? found[limit - 1] : undefined;
  const rows = found.slice(0, limit).flatMap((document) => rowOf(document) ?? []);
  const next =
    last && JSON.stringify([...orders.map((name) => encodeValue(last.get(name))), last.id]);
  return { rows, next, isMore: next !== undefined };
}

export const writtenOf = (
  document: DocumentSnapshot,
  { writtenAtMs }: Stored<unknown>,
): Written => ({
  createdAtMs: document.createTime?.toMillis() ?? writtenAtMs,
  writtenAtMs,
});

/** A value in a page cursor. A timestamp keeps its nanoseconds, and is wrapped in an array. */
const encodeValue = (value: unknown): unknown =>
  typeof value === 'object' && value !== null ? [versionOf(value as Timestamp)] : value;
const isValue = (part: unknown): boolean =>
  Array.isArray(part)
    ? part.length === 1 && /^\d{1,12}\.\d{1,9}$/.test(part[0])
    : typeof part === 'string' || typeof part === 'number';
const isId = (part: unknown): boolean =>
  typeof part === 'string' && part !== '' && !part.includes('/');

/** @throws MALFORMED_MESSAGE for a string that no page returned */
function decodePageCursor(db: Firestore, after: string, length: number): unknown[] {
  const parts = tryParseJson(after);
  const isCursor =
    Array.isArray(parts) && parts.length === length && parts.every(isValue) && isId(parts.at(-1));
  if (!isCursor) throw malformed('invalid page cursor');
  return parts.map((part) =>
    Array.isArray(part) ? unchangedSince(db, part[0]).lastUpdateTime : part,
  );
}
