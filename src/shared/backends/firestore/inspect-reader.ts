import type {
  DocumentReference,
  DocumentSnapshot,
  Firestore,
  Query,
  QueryDocumentSnapshot,
  Timestamp,
} from '@google-cloud/firestore';
import { malformed } from '../../core/errors.ts';
import { tryParseJson } from '../../core/json.ts';
import { consumerIn, encodeName } from '../../core/message.ts';
import { afterNames } from '../../core/names.ts';
import { codeOf, grpcCode } from '../google/grpc.ts';
import type { Count, OfConsumer, ReadSummary, RowPage } from '../store/inspection.ts';
import { countUpTo, cursorPrefixOf, type Listed } from '../store/rows.ts';
import { storeError, withStoreErrors } from './errors.ts';
import type { FirestoreParts } from './parts.ts';
import { type QueryResult, runQuery } from './queries.ts';
import { idField, storedOf } from './records.ts';
import { unchangedSince, versionOf } from './versions.ts';

/** Firestore bills a count as one read for each 1,000 index entries. */
const countedPerRead = 1_000;

export type Reader = ReturnType<typeof createReader>;
type RowOf<R, Row> = (found: Listed<R>, document: DocumentSnapshot) => Row | undefined;

/**
 * Runs the queries of one inspection, counts the documents that they read and tracks the store's
 * clock. Each query throws STORE_UNAVAILABLE.
 */
export function createReader({ db, clock, collection }: FirestoreParts) {
  let reads = 0;
  let storeMs: number | undefined;
  let lacksIndex = false;
  const nowMs = () => storeMs ?? clock.nowMs();

  async function run<T extends { readonly readTime: Timestamp }>(
    read: () => Promise<T>,
    cost: (found: T) => number,
  ) {
    try {
      const found = await read();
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

  const documentCount = ({ docs }: QueryResult) => docs.length;
  const list = async (query: Query): Promise<QueryDocumentSnapshot[]> =>
    (await run(() => runQuery(query), documentCount))?.docs ?? [];

  const first = async <R, Row>(query: Query, limit: number, rowOf: RowOf<R, Row>) =>
    rowsOf(await list(query.limit(limit)), rowOf);

  /** Like `first`, and reads one more document to learn whether the list is complete. */
  async function some<R, Row>(query: Query, limit: number, rowOf: RowOf<R, Row>) {
    const found = await list(query.limit(limit + 1));
    return { rows: rowsOf(found.slice(0, limit), rowOf), isMore: found.length > limit };
  }

  /**
   * @param queries several must order by one timestamp, and each may read a whole page
   * @param orders the fields that they order by; the id follows them
   */
  async function page<R, Row>(
    queries: Query[],
    orders: string[],
    limit: number,
    after: string | undefined,
    rowOf: RowOf<R, Row>,
  ): Promise<RowPage<Row>> {
    const start = after !== undefined && decodePageCursor(db, after, orders.length + 1);
    const ordered = queries.map((query) => query.orderBy(idField).limit(limit + 1));
    const pages = ordered.map((query) => list(start ? query.startAfter(...start) : query));
    // A document that changes between the queries may be in two of them.
    const found = distinctDocuments(await Promise.all(pages));
    const timeOf = (document: DocumentSnapshot) => document.get(orders[0] ?? '').toMillis();
    if (queries.length > 1)
      found.sort((one, other) => timeOf(one) - timeOf(other) || (one.id < other.id ? -1 : 1));
    return pageOf(found, orders, limit, rowOf);
  }

  /** Like `page`, for documents that no single query finds. */
  async function pageById<R, Row>(
    find: (limit: number, afterId?: string) => Promise<DocumentSnapshot[]>,
    limit: number,
    after: string | undefined,
    rowOf: RowOf<R, Row>,
  ): Promise<RowPage<Row>> {
    const afterId = after === undefined ? undefined : String(decodePageCursor(db, after, 1)[0]);
    return pageOf(await find(limit + 1, afterId), [], limit, rowOf);
  }

  /** `undefined` without its index. */
  async function countIfIndexed(query: Query, limit: number): Promise<Count | undefined> {
    const counted = await run(
      () =>
        query
          .limit(limit + 1)
          .count()
          .get(),
      (found) => Math.ceil(found.data().count / countedPerRead),
    );
    return counted && countUpTo(limit, counted.data().count);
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
    let from = after === undefined ? '' : encodeName(after, 'the consumer');
    for (let jumps = 0; jumps < limit; jumps++) {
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
    pageById,
    first,
    count,
    countIfIndexed,
    consumers,
    nowMs,
    fetchNowMs,
    summary,
  };
}

/** @param found more than `limit` documents if there is a further page */
function pageOf<R, Row>(
  found: DocumentSnapshot[],
  orders: string[],
  limit: number,
  rowOf: RowOf<R, Row>,
): RowPage<Row> {
  const last = found.length > limit ? found[limit - 1] : undefined;
  const next =
    last && JSON.stringify([...orders.map((name) => encodeValue(last.get(name))), last.id]);
  return { rows: rowsOf(found.slice(0, limit), rowOf), next, isMore: next !== undefined };
}

export const distinctDocuments = (lists: DocumentSnapshot[][]) => [
  ...new Map(lists.flat().map((document) => [document.id, document])).values(),
];

/** Leaves out missing documents, and those for which `rowOf` returns nothing. */
export const rowsOf = <R, Row>(documents: DocumentSnapshot[], rowOf: RowOf<R, Row>): Row[] =>
  documents.flatMap((document) => {
    const stored = storedOf<R>(document);
    if (!stored) return [];
    const createdAtMs = document.createTime?.toMillis() ?? stored.writtenAtMs;
    return rowOf({ ...stored, id: document.id, createdAtMs }, document) ?? [];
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

/** Needs no composite index: every index ends with the id, which begins with the consumer. */
export function ownedBy(all: Query, of?: OfConsumer): Query {
  if (!of) return all;
  const prefix = cursorPrefixOf(of.consumer, '');
  return all.where(idField, '>=', prefix).where(idField, '<', `${prefix}${afterNames}`);
}
