import type { Firestore, Query } from '@google-cloud/firestore';
import { hash } from '../../core/message.ts';
import type { Clock } from '../../core/ports.ts';
import { encodeGroup, groupOf } from '../../failures/dead-letters/group-key.ts';
import type { GroupKey } from '../../failures/dead-letters/inspection.ts';
import type {
  DeadLetterQuery,
  DeadLetterRecord,
  DeadLetterStore,
} from '../../failures/dead-letters/store.ts';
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
    page: (query, limit, after) =>
      withStoreErrors(async () => {
        const ordered = matching(collection, query).orderBy('__name__').limit(limit);
        const page = after === undefined ? ordered : ordered.startAfter(after);
        return recordsIn<DeadLetterRecord>(await runQuery(page)).map(withoutOrders);
      }),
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
