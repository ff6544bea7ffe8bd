import type { Firestore, Query } from '@google-cloud/firestore';
import { hash } from '../../core/message.ts';
import type { Clock } from '../../core/ports.ts';
import { type SharingClock, shareCalls } from '../../core/shared-calls.ts';
import { encodeGroup, groupOf } from '../../failures/dead-letters/group-key.ts';
import type { GroupKey } from '../../failures/dead-letters/inspection.ts';
import type {
  DeadLetterQuery,
  DeadLetterRecord,
  DeadLetterStore,
} from '../../failures/dead-letters/store.ts';
import { codeOf, grpcCode } from '../google/grpc.ts';
import { recordsWithBodies } from './bodies.ts';
import {
  dueBy,
  orderOf,
  retryOrderOf,
  watchingOwners,
  withOrders,
  withoutOrders,
} from './due-order.ts';
import { withStoreErrors } from './errors.ts';
import { runQuery } from './queries.ts';
import { recordsIn } from './records.ts';

const pathOf: Readonly<Record<string, string>> = {
  errorName: 'failure.name',
  errorCode: 'failure.code',
};

export const matching = (letters: Query, query: DeadLetterQuery): Query =>
  Object.entries(query).reduce(
    (found, [name, value]) => found.where(pathOf[name] ?? name, '==', value),
    letters,
  );

/** The `groupOrder` prefix of a subscription's dead letters. */
export const groupPrefixOf = (subscription: string): string => hash(subscription).slice(0, 16);

/**
 * The field `groupOrder` (**wire**): subscription, group, and when the message became a dead
 * letter.
 */
export const groupOrderOf = (group: GroupKey, deadAtMs: number): string =>
  orderOf(groupPrefixOf(group.subscription) + hash(encodeGroup(group)).slice(0, 32), deadAtMs);

type Page = Parameters<DeadLetterStore['page']>;
/** The most values that the operator `in` takes. */
const keysAtOnce = 30;
const mostFound = 100;

/** Concurrent lookups by key share a query. Only those that may have a result read their page. */
function readingPages(letters: Query, clock: SharingClock): DeadLetterStore['page'] {
  const read = async ([query, limit, after]: Page) => {
    const ordered = matching(letters, query).orderBy('__name__').limit(limit);
    const page = after === undefined ? ordered : ordered.startAfter(after);
    return recordsIn<DeadLetterRecord>(await runQuery(page)).map(withoutOrders);
  };
  const readOfKey = shareCalls({
    clock,
    limits: { items: keysAtOnce, bytes: 0 },
    sizeOf: () => ({ items: 1, bytes: 0 }),
    isDueToOne: (error) => codeOf(error) === grpcCode.invalidArgument,
    sendAlone: read,
    async sendTogether(pages) {
      const keys = pages.map(([{ key }]) => key);
      const open = letters.where('state', '==', 'dead').where('key', 'in', [...new Set(keys)]);
      const { docs } = await runQuery(open.select('key').limit(mostFound));
      const found = new Set(docs.map((one) => one.get('key')));
      return keys.map((key) =>
        found.has(key) || docs.length === mostFound ? 'alone' : { response: [] },
      );
    },
  });
  return (...page) => {
    const [{ state, key }] = page;
    return withStoreErrors(() =>
      (state === 'dead' && key?.isWellFormed() ? readOfKey : read)(page),
    );
  };
}

/**
 * Dead letters in `ptk-dead-letters`. Every query uses single-field indexes only, so it also works
 * on a database whose indexes were not updated.
 * @param prefix prepended to the collection's name
 */
export function firestoreDeadLetterStore(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix = '',
): DeadLetterStore {
  const collection = db.collection(`${prefix}ptk-dead-letters`);
  const { records } = recordsWithBodies<DeadLetterRecord>(db, collection, clock, prefix);
  return {
    ...withOrders(records, (record) => ({
      retryOrder: record.state === 'retrying' ? retryOrderOf(record, record.dueAtMs) : null,
      groupOrder: record.state === 'dead' ? groupOrderOf(groupOf(record), record.deadAtMs) : null,
    })),
    page: readingPages(collection, clock),
    count: (query) =>
      withStoreErrors(async () => (await matching(collection, query).count().get()).data().count),
    due: (owner, nowMs, limit, fromMs) =>
      withStoreErrors(async () =>
        (await runQuery(dueBy(collection, owner, nowMs, fromMs).limit(limit).select())).docs.map(
          ({ id }) => id,
        ),
      ),
    ...watchingOwners(collection, clock),
  };
}
