import type { DocumentReference, DocumentSnapshot, Query, QueryDocumentSnapshot, Timestamp } from '@google-cloud/firestore';
import { malformed } from '../../shared/core/errors.ts';
import { withWorkarounds } from '../../shared/firestore/internals.ts';
import { storeError, unchangedSince, versionOf } from '../../shared/firestore/records.ts';
import { codeOf, grpcCode } from '../../shared/google/grpc.ts';
import type { Answer, Count, Some, Sources } from './sources.ts';

/** Counts end here: one costs a read for each 1,000. */
const mostCounted = 10_000;
const countedInARead = 1_000;

/** The name of a document as a query has it: a client takes no `FieldPath` of a second copy of its package. */
export const idField = '__name__';

/** The first text that may follow another one: a jump over all that hold it. */
export const textBehind = (text: string): string => `${text}\0`;

export type Reading = ReturnType<typeof createReading>;

/** What is read for one answer: it counts the documents, and tells the store's clock. Whatever it calls @throws STORE_UNAVAILABLE */
export function createReading({ db, prefix, clock }: Sources) {
  withWorkarounds(db);
  let reads = 0;
  let storeMs: number | undefined;
  let lacksIndex = false;

  const asked = async <T extends { readonly readTime: Timestamp }>(call: () => Promise<T>, cost: (found: T) => number) => {
    try {
      const found = await call();
      reads += cost(found);
      storeMs = Math.max(storeMs ?? 0, found.readTime.toMillis());
      return found;
    } catch (error) {
      // An index that Terraform has not made yet leaves one list empty, and not the page.
      if (codeOf(error) !== grpcCode.failedPrecondition) throw storeError(error);
      lacksIndex = true;
      return undefined;
    }
  };

  /** In the order asked for; one that is not there costs a read too. */
  const documents = async (refs: readonly DocumentReference[], fields: readonly string[]): Promise<DocumentSnapshot[]> => {
    if (refs.length === 0) return [];
    try {
      const found = await db.getAll(...refs, { fieldMask: [...fields] });
      reads += found.length;
      storeMs = Math.max(storeMs ?? 0, ...found.map(({ readTime }) => readTime.toMillis()));
      return found;
    } catch (error) {
      throw storeError(error);
    }
  };

  /** A query that selects fields must have those of its order among them: the client could not go on behind a broken stream, and would end the process. */
  const list = async (query: Query): Promise<QueryDocumentSnapshot[]> =>
    (
      await asked(
        () => query.get(),
        ({ size }) => Math.max(size, 1),
      )
    )?.docs ?? [];

  const some = async <Row>(
    query: Query,
    limit: number,
    rowOf: (document: QueryDocumentSnapshot) => Row | undefined,
  ): Promise<Some<Row>> => {
    const found = await list(query.limit(limit + 1));
    return { rows: found.slice(0, limit).flatMap((document) => rowOf(document) ?? []), isMore: found.length > limit };
  };

  return {
    collection: (name: string) => db.collection(`${prefix}${name}`),

    /** The store's clock, as the last read told it. */
    nowMs: () => storeMs ?? clock.nowMs(),

    /** The same where nothing was read yet: for a read of a document that is never there. */
    async askNowMs(): Promise<number> {
      if (storeMs === undefined) await documents([db.collection(`${prefix}ptk-streams`).doc('~')], ['v']);
      return storeMs ?? clock.nowMs();
    },

    documents,

    list,

    /** The first documents of a query; what `rowOf` does not read is left out. */
    some,

    /**
     * Each page goes on behind the last document of the one before, whatever was added meanwhile.
     * @param orders fields by which the query is in order, before the name
     * @param after `next` of the page before
     */
    async page<Row>(
      query: Query,
      orders: readonly string[],
      limit: number,
      after: string | undefined,
      rowOf: (document: QueryDocumentSnapshot) => Row | undefined,
    ): Promise<{ readonly rows: readonly Row[]; readonly next: string | undefined }> {
      const inOrder = query.orderBy(idField);
      const from = after === undefined ? inOrder : inOrder.startAfter(...placeOf(after, orders.length + 1));
      const found = await list(from.limit(limit + 1));
      const last = found.length > limit ? found[limit - 1] : undefined;
      const rows = found.slice(0, limit).flatMap((document) => rowOf(document) ?? []);
      return { rows, next: last && JSON.stringify([...orders.map((name) => told(last.get(name))), last.id]) };
    },

    async count(query: Query): Promise<Count> {
      const counted = await asked(
        () =>
          query
            .limit(mostCounted + 1)
            .count()
            .get(),
        (found) => Math.max(Math.ceil(found.data().count / countedInARead), 1),
      );
      const { count } = counted?.data() ?? { count: 0 };
      return { count: Math.min(count, mostCounted), isMore: count > mostCounted };
    },

    answer: <T extends object>(value: T): T & Answer => ({ ...value, reads, nowMs: storeMs ?? clock.nowMs(), lacksIndex }),
  };

  /** @throws MALFORMED_MESSAGE for a text that no page has told */
  function placeOf(after: string, length: number): unknown[] {
    const place = parsed(after);
    const isPlace = Array.isArray(place) && place.length === length && place.every(isTold) && isId(place.at(-1));
    if (!isPlace) throw malformed('no page begins there');
    return place.map((part) => (Array.isArray(part) ? unchangedSince(db, part[0]).lastUpdateTime : part));
  }
}

/** A value of a document in the `next` of a page: an instant, to the nanosecond, in a list of its own. */
const told = (value: unknown): unknown => (typeof value === 'object' && value !== null ? [versionOf(value as Timestamp)] : value);
const isTold = (part: unknown): boolean =>
  Array.isArray(part) ? part.length === 1 && /^\d{1,12}\.\d{1,9}$/.test(part[0]) : typeof part === 'string' || typeof part === 'number';

const isId = (part: unknown): boolean => typeof part === 'string' && part !== '' && !part.includes('/');

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
