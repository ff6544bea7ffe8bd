import type { Transaction } from '@google-cloud/firestore';
import type { Toolkit } from '../../../../src/connect/api.ts';
import type { Outgoing } from '../../../../src/runtime/context/message.ts';
import { errorCodeOf } from '../../../../src/shared/core/errors.ts';
import { untilDone } from '../../engine/retry-until-done.ts';
import { startMs } from '../basic/plan.ts';
import type { Item, Publishing } from './plan.ts';
import { type Process, startProcess } from './process.ts';
import type { World } from './run.ts';

/** Makes the sales service publish at the planned times. */
export function startPublishers(world: World): void {
  for (const publishing of world.plan.publishings)
    world.time.at(startMs + publishing.atMs, () => void publish(world, publishing));
}

/**
 * Overwrites each body as soon as the call has returned, like a publisher that reuses its buffers.
 */
function call(
  toolkit: Toolkit,
  topic: string,
  items: readonly Item[],
  transaction: Transaction | undefined,
): Promise<unknown> {
  const messages = items.map(({ id, region, stream, dueMs }) => {
    const deliverAt = dueMs === undefined ? undefined : new Date(startMs + dueMs);
    return {
      key: id,
      data: Buffer.from(id),
      attributes: { region },
      stream,
      deliverAt,
    } satisfies Outgoing;
  });
  const published = toolkit.publish(topic, messages, { transaction });
  for (const { data } of messages) data.fill('?');
  return published;
}

async function callAll(
  toolkit: Toolkit,
  { items, calls }: Publishing,
  transaction?: Transaction,
): Promise<void> {
  if (calls === 'at once') {
    const ends = await Promise.allSettled(
      items.map((item) => call(toolkit, item.topic, [item], transaction)),
    );
    for (const end of ends) if (end.status === 'rejected') throw end.reason;
  } else if (calls === 'in turn')
    for (const item of items) await call(toolkit, item.topic, [item], transaction);
  else
    for (const [topic, list] of Map.groupBy(items, (item) => item.topic))
      await call(toolkit, topic, list, transaction);
}

/** @returns whether this attempt, and not an earlier attempt, has committed the messages */
async function commit(
  { toolkit, firestore }: Process,
  publishing: Publishing,
  isFirstTry: boolean,
): Promise<boolean> {
  if (publishing.transaction === 'none') return callAll(toolkit, publishing).then(() => isFirstTry);
  const sale = firestore.doc(`sales/${publishing.id}`);
  const regret = new Error('the sale is rolled back');
  const work = async (transaction: Transaction) => {
    if ((await transaction.get(sale)).exists) return false;
    await callAll(toolkit, publishing, transaction);
    transaction.set(sale, {});
    if (publishing.transaction === 'rolled back') throw regret;
    return true;
  };
  return firestore
    .runTransaction(work)
    .catch((error: unknown) => (error === regret ? false : Promise.reject(error)));
}

async function publish(world: World, publishing: Publishing): Promise<void> {
  const { seen, tell } = world;
  const { id, items, by, calls, transaction } = publishing;
  const isJob = by.startsWith('job');
  let tries = 0;
  const job = () => [
    startProcess(world, {
      name: `job-${id}${tries + 1}`,
      service: 'sales',
      skewMs: 0,
      relay: by === 'job that closes',
    }),
  ];
  await untilDone(
    world,
    `publisher of ${id}`,
    isJob ? job : () => world.openApps('sales'),
    async (process) => {
      tries += 1;
      tell(
        () =>
          `${process.machine.name}: publishes ${items.map(describe).join(', ')} (${calls}; transaction: ${transaction})`,
      );
      try {
        if (await commit(process, publishing, tries === 1))
          process.committed.push(...items.map((item) => item.id));
        // After an error, the messages stay in the outbox for a relay.
        if (by !== 'app')
          await process.finish(by === 'job that closes' ? 'close' : 'flush').catch(() => {});
      } finally {
        if (isJob) process.machine.kill();
      }
    },
  );
  tell(() => `the publisher of ${id} is done`);
  if (transaction !== 'rolled back') {
    for (const item of items) seen.accepted.set(item.id, item);
    if (publishing.reusesKey && items[0]) await reuseKey(world, items[0]);
  }
  seen.done.push(publishing);
}

const describe = ({ id, stream, region, dueMs }: Item): string =>
  `${id} [${[stream, region, dueMs !== undefined && `due at ${dueMs}`].filter(Boolean).join(' ')}]`;

/**
 * A later message with the id of a delayed message replaces that message. Without a stream, only
 * the consumer sees the conflict.
 */
async function reuseKey(world: World, { id, topic, stream, dueMs, region }: Item): Promise<void> {
  if (stream === undefined || dueMs !== undefined) return;
  const answer = await untilDone(
    world,
    `second publisher of ${id}`,
    () => world.openApps('sales'),
    ({ toolkit }) =>
      toolkit.publish(topic, { key: id, stream, text: 'other data', attributes: { region } }).then(
        () => 'published',
        (error: unknown) =>
          errorCodeOf(error) === 'KEY_CONFLICT' ? 'KEY_CONFLICT' : Promise.reject(error),
      ),
  );
  world.seen.reuses.push({ id, answer });
}
