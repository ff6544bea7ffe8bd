import { attribute } from '../../../../src/shared/core/message.ts';
import type { Publisher } from '../../../../src/shared/core/ports.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import { effectsCollection } from '../../checks/exactly-once.ts';
import type { Machine } from '../../engine/machine.ts';
import { handlerStops } from '../../engine/process-faults.ts';
import { untilDone } from '../../engine/retry-until-done.ts';
import type { Host } from '../../toolkit/ports.ts';
import { gapTimeoutMs } from '../../toolkit/settings.ts';
import { withLateListeners } from './late-listeners.ts';
import { type Item, subscriptionName } from './plan.ts';
import type { World } from './run.ts';
import { openIn, type Program } from './service.ts';

/** Rejects each request that contains a message which the topic does not accept. */
const publisherOf = ({ broker, items }: World, { library }: Machine): Publisher => ({
  async publish(topic, messages) {
    if (messages.some(({ data }) => items.get(Buffer.from(data).toString())?.isRejected))
      throw new library.ToolkitError('MALFORMED_MESSAGE', 'the topic rejects the message');
    return broker.publisher.publish(topic, messages);
  },
});

const brokerOf = ({ broker, plan, beginOutage }: World): World['broker'] => ({
  ...broker,
  seek(name, fromMs) {
    broker.seek(name, fromMs);
    if (plan.setup.outageAfterSeekMs > 0) beginOutage(plan.setup.outageAfterSeekMs);
  },
});

export const pubsubOf = (world: World, machine: Machine) => ({
  broker: brokerOf(world),
  publisher: publisherOf(world, machine),
  ...(world.plan.setup.hasLateListeners && withLateListeners(world, machine, brokerOf(world))),
});

/**
 * The user's handler. It takes time, fails while its downstream service is down, and its process
 * may be stopped.
 */
function handlerOf(world: World, { machine, firestore }: Host, place: number): Program['handle'] {
  const { plan, seen, sinceMs, isTroubled, tell } = world;
  const dice = world.diceOf(`handler in ${machine.name}`);
  const mayStop = handlerStops(world, { machine, place }, dice);
  return async (message, { signal, transaction, send }) => {
    const run = {
      id: message.text(),
      subscriber: { name: subscriptionName, transaction: plan.setup.transaction },
      stream: message.attributes[attribute.stream],
      seq: Number(message.attributes[attribute.sequence] ?? 0),
      machine,
      beganAtMs: sinceMs(),
    };
    const index = seen.runs.push(run) - 1;
    const say = (what: string) =>
      tell(() => `${machine.name}: ${what} ${run.id} ${run.stream ?? ''}${run.seq || ''}`);
    say('begins');
    const isSlow = isTroubled() && dice.strikes('slow handler', plan.handler.slow);
    await pause(machine.system.clock, dice.below(isSlow ? 10_000 : 1_500));
    if (world.items.get(run.id)?.isDeclined && !seen.discarded.has(run.id))
      return machine.library.deadLetter('refused', 'declined');
    if (sinceMs() >= plan.setup.downFromMs && sinceMs() < plan.setup.downUntilMs) {
      say('fails on');
      throw new Error('the downstream service is down');
    }
    await mayStop('before its effect');
    signal.throwIfAborted();
    const payment = { topic: 'payments', key: `${run.id} paid`, stream: `of ${run.id}` };
    if (plan.setup.sends) await send?.({ ...payment, text: `${run.id} ${index}` });
    say('has handled');
    if (transaction) transaction.set(firestore.doc(`${effectsCollection}/${index}`), { index });
    else seen.effects.push({ ...run, atMs: sinceMs() });
    await mayStop('after its effect');
    return undefined;
  };
}

export function programOf(world: World, host: Host, place: number): Program {
  const { transaction, concurrency, onPoison, maxAttempts } = world.plan.setup;
  const { leaseMs, storeTimeoutMs, onOutage } = world.plan.setup;
  return {
    handle: handlerOf(world, host, place),
    options: {
      transaction,
      concurrency,
      ...(onOutage && { onOutage }),
      dedup: { leaseMs, storeTimeoutMs },
      fifo: { leaseMs, storeTimeoutMs, gapTimeoutMs, onPoison },
    },
    limits: { fifo: { maxAttempts } },
  };
}

export async function publish(
  world: World,
  { id, key = id, stream, orderingKey, delayMs, isRejected }: Item,
): Promise<void> {
  await untilDone(
    world,
    `publisher of ${id}`,
    () => openIn(world),
    async ({ toolkit, machine }) => {
      world.tell(() => `${machine.name}: publishes ${id} ${stream ?? orderingKey ?? ''}`);
      await toolkit
        .publish('orders', { key, text: id, stream, orderingKey, delayMs })
        .catch((error) => {
          if (!isRejected || !['MALFORMED_MESSAGE', 'REFUSED'].includes(error.code)) throw error;
        });
    },
  );
  world.seen.accepted.set(id, world.sinceMs());
}
