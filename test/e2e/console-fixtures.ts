import type { Firestore } from '@google-cloud/firestore';
import { expect } from 'vitest';
import type { Toolkit } from '../../src/connect/api.ts';
import { sections } from '../../src/console/sections.ts';
import type { Outgoing } from '../../src/runtime/message.ts';

/** What comes early is parked at once, and a sweep looks each second. */
export const atOnce = { fifo: { holdMs: 0 }, pull: { sweepEveryMs: 1_000 } };

/** Written down with a number, and published by nobody before a relay runs. */
export const leaveToRelay = (ptk: Toolkit, topic: string, message: Outgoing & { readonly key: string }) =>
  ptk.firestore.runTransaction(async (transaction) => void (await ptk.publish(topic, message, { transaction })));

/** Numbers of a stream, from one to another. */
export const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, index) => from + index);

export const namesOf = (kind: 'actions' | 'looks') => sections.flatMap((section) => Object.keys(section[kind] ?? {}));

/** Gives a project without a relay one message that is done, one that is parked and one that is delayed. */
export async function populated(ptk: Toolkit): Promise<Toolkit> {
  await ptk.subscribe('billing', async () => {}, { topic: 'orders', fifo: { holdMs: 0 } });
  await ptk.publish('orders', { stream: 'order-17', key: 'first', text: '1' });
  await ptk.firestore.runTransaction(
    async (transaction) => void (await ptk.publish('orders', { stream: 'order-17', key: 'second', text: '2' }, { transaction })),
  );
  await ptk.publish('orders', { stream: 'order-17', key: 'third', text: '3' });
  await ptk.publish('orders', { key: 'later', id: 'later', text: 'x', delayMs: 3_600_000 });
  await expect.poll(async () => (await ptk.firestore.collection('ptk-parked').get()).size).toBe(1);
  // Tests compare all writes before and after, so none may still be under way.
  const states = async () => (await ptk.firestore.collection('ptk-outbox').orderBy('seq').get()).docs.map((entry) => entry.get('state'));
  await expect.poll(states).toEqual(['published', 'pending', 'published']);
  await expect
    .poll(async () => (await ptk.firestore.doc('ptk-cursors/billing~order-17').get()).data())
    .toMatchObject({ last: 1, runId: '' });
  return ptk;
}

/** Every document with the instant of its last write. */
export async function writes(db: Firestore): Promise<string[]> {
  const found = await Promise.all((await db.listCollections()).map((collection) => collection.get()));
  return found.flatMap(({ docs }) => docs.map(({ ref, updateTime }) => `${ref.path} ${updateTime.toDate().toISOString()}`)).toSorted();
}
