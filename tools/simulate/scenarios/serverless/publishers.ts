import type { Transaction } from '@google-cloud/firestore';
import type { Toolkit } from '../../../../src/connect/api.ts';
import type { Delivered, Outgoing } from '../../../../src/runtime/context/message.ts';
import { attribute } from '../../../../src/shared/core/message.ts';
import type { TaskBody } from '../../../../src/shared/delay/tasks.ts';
import { untilDone } from '../../engine/retry-until-done.ts';
import { startMs } from '../basic/plan.ts';
import type { Given } from '../retries/handler.ts';
import type { Subscriber } from '../retries/plan.ts';
import type { Program } from './instance.ts';
import type { Front } from './load-balancer.ts';
import { replyIdOf } from './outcome.ts';
import type { Item } from './plan.ts';
import type { World } from './run.ts';

/** Whether a message is in its topic, or has its task. */
export const isOut = ({ broker, queue }: World, key: string): boolean =>
  broker.log.some(({ outgoing }) => outgoing.attributes[attribute.key] === key) ||
  queue.created.some(
    ({ body }) => (JSON.parse(Buffer.from(body).toString()) as TaskBody).key === key,
  );

/** A user calls the service until the service has accepted an order. */
export async function publish(world: World, front: Front, item: Item): Promise<void> {
  const order = (name: string) =>
    untilDone(
      world,
      `publisher of ${name}`,
      () => [front],
      () => front.request({ kind: 'user' }, (program) => takeOrder(world, program, item, name)),
    );
  await order(item.id);
  if (item.againAfterMs !== undefined)
    await world.time.pause(item.againAfterMs).then(() => order(`${item.id}-again`));
  world.seen.accepted.set(item.id, item);
}

async function takeOrder(
  world: World,
  { machine, toolkit }: Program,
  item: Item,
  name: string,
): Promise<unknown> {
  const { id, stream, orderingKey, dueMs, way } = item;
  const message = {
    key: id,
    text: id,
    stream,
    orderingKey,
    deliverAt: dueMs === undefined ? undefined : new Date(startMs + dueMs),
  };
  world.tell(
    () =>
      `${machine.name}: publishes ${JSON.stringify({ id, stream, orderingKey, dueMs })} with ${way}`,
  );
  if (way === 'publish') return toolkit.publish('orders', message);
  const order = toolkit.firestore.doc(`orders/${name}`);
  // Only `ptk.transaction` ensures a wake-up after a crash. Without ticks, any other transaction
  // must publish its key again.
  const publishesOnce = way === 'transaction' || world.plan.setup.hasTicks;
  const work = async (transaction: Transaction) => {
    if ((await transaction.get(order)).exists && publishesOnce) return false;
    await toolkit.publish('orders', message, { transaction });
    transaction.set(order, {});
    return true;
  };
  const unlessCommitted = (error: unknown) =>
    Object(error).committed === true ? false : Promise.reject(error);
  const hasWritten = await (way === 'transaction'
    ? toolkit.transaction(work).catch(unlessCommitted)
    : toolkit.firestore.runTransaction(work));
  return hasWritten && world.seen.commits.push({ item, isOut: isOut(world, id) });
}

/** In a batch, `send` also takes the message that causes the reply. */
type Send = (
  message: Outgoing & { readonly topic: string },
  ...cause: Delivered[]
) => Promise<{ readonly key: string }>;

/**
 * The handler of the first subscription replies: with `send` in its transaction, and else with
 * `publish`.
 */
export const repliesOf =
  ({ plan, items, sentKeys }: World, toolkit: Toolkit, subscriber: Subscriber) =>
  async (
    messages: readonly Delivered[],
    { send }: Given & { readonly send?: Send },
  ): Promise<void> => {
    for (const cause of subscriber === plan.setup.subscribers[0] ? messages : []) {
      const id = cause.text();
      const reply = items.get(id)?.reply;
      if (!reply) continue;
      const message = { text: replyIdOf(id), ...reply };
      if (send && subscriber.transaction)
        sentKeys.set(
          id,
          (await send({ ...message, topic: 'parcels' }, ...(subscriber.batch ? [cause] : []))).key,
        );
      else await toolkit.publish('parcels', { ...message, key: replyIdOf(id) });
    }
  };
