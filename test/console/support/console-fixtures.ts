import { expect } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { sections } from '../../../src/console/sections.ts';
import type { Outgoing } from '../../../src/runtime/context/message.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { rowVersionsOf } from '../../support/databases/postgres-schemas.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { userData } from '../../support/databases/user-data.ts';

/** Options that store out-of-order messages immediately, and look for stuck ones every second. */
export const atOnce = { fifo: { holdMs: 0 }, pull: { sweepEveryMs: 1_000 } };

/** Writes a message to the outbox in a transaction. It stays unpublished until a relay runs. */
export const leaveToRelay = (
  ptk: Toolkit,
  topic: string,
  message: Outgoing & { readonly key: string },
) =>
  userData(ptk).transaction(
    async (transaction) => void (await ptk.publish(topic, message, { transaction })),
  );

/** The integers from `from` to `to`, inclusive. */
export const range = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, index) => from + index);

export const namesOf = (kind: 'actions' | 'looks') =>
  sections.flatMap((section) => Object.keys(section[kind] ?? {}));

/**
 * Creates one handled message, one that waits for its turn in a stream, and one delayed message, in
 * a project where no outbox relay runs.
 */
export async function populated(ptk: Toolkit): Promise<Toolkit> {
  await ptk.subscribe('billing', async () => {}, { topic: 'orders', fifo: { holdMs: 0 } });
  await ptk.publish('orders', { stream: 'order-17', key: 'first', text: '1' });
  await leaveToRelay(ptk, 'orders', { stream: 'order-17', key: 'second', text: '2' });
  await ptk.publish('orders', { stream: 'order-17', key: 'third', text: '3' });
  await ptk.publish('orders', { key: 'later', id: 'later', text: 'x', delayMs: 3_600_000 });
  const { records } = storeOf(ptk);
  await expect.poll(() => records('ptk-parked')).toHaveLength(1);
  // Tests compare snapshots of the database, so all background writes must finish first.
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
