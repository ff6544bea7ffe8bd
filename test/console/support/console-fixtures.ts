import { expect } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { sections } from '../../../src/console/sections.ts';
import type { Outgoing } from '../../../src/runtime/context/message.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { rowVersionsOf } from '../../support/databases/postgres-schemas.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { userData } from '../../support/databases/user-data.ts';

/** What comes early is parked at once, and a sweep looks each second. */
export const atOnce = { fifo: { holdMs: 0 }, pull: { sweepEveryMs: 1_000 } };

/** Written down with a number, and published by nobody before a relay runs. */
export const leaveToRelay = (
  ptk: Toolkit,
  topic: string,
  message: Outgoing & { readonly key: string },
) =>
  userData(ptk).transaction(
    async (transaction) => void (await ptk.publish(topic, message, { transaction })),
  );

/** Numbers of a stream, from one to another. */
export const range = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, index) => from + index);

export const namesOf = (kind: 'actions' | 'looks') =>
  sections.flatMap((section) => Object.keys(section[kind] ?? {}));

/**
 * Gives a project without a relay one message that is done, one that is parked and one that is
 * delayed.
 */
export async function populated(ptk: Toolkit): Promise<Toolkit> {
  await ptk.subscribe('billing', async () => {}, { topic: 'orders', fifo: { holdMs: 0 } });
  await ptk.publish('orders', { stream: 'order-17', key: 'first', text: '1' });
  await leaveToRelay(ptk, 'orders', { stream: 'order-17', key: 'second', text: '2' });
  await ptk.publish('orders', { stream: 'order-17', key: 'third', text: '3' });
  await ptk.publish('orders', { key: 'later', id: 'later', text: 'x', delayMs: 3_600_000 });
  const { records } = storeOf(ptk);
  await expect.poll(() => records('ptk-parked')).toHaveLength(1);
  // Tests compare all writes before and after, so none may still be under way.
  const states = async () =>
    (await records('ptk-outbox'))
      .toSorted((one, other) => Number(one.seq) - Number(other.seq))
      .map(({ state }) => state);
  await expect.poll(states).toEqual(['published', 'pending', 'published']);
  await expect.poll(() => records('ptk-cursors')).toMatchObject([{ last: 1, runId: '' }]);
  return ptk;
}

/** Every document or row, with its version. */
export async function writes(ptk: Toolkit): Promise<string[]> {
  if (onPostgres) return rowVersionsOf(ptk.projectId);
  const found = await Promise.all(
    (await ptk.firestore.listCollections()).map((collection) => collection.get()),
  );
  return found
    .flatMap(({ docs }) =>
      docs.map(({ ref, updateTime }) => `${ref.path} ${updateTime.toDate().toISOString()}`),
    )
    .toSorted();
}
