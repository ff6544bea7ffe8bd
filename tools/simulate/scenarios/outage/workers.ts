import type { Transaction } from '@google-cloud/firestore';
import type { Toolkit } from '../../../../src/connect/api.ts';
import type { Operator } from '../../../../src/operator/operator.ts';
import type { Delivered } from '../../../../src/runtime/context/message.ts';
import type { SentMessage } from '../../../../src/runtime/publish/send.ts';
import { attribute } from '../../../../src/shared/core/message.ts';
import type { Log, Publisher } from '../../../../src/shared/core/ports.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import { effectsCollection } from '../../checks/exactly-once.ts';
import type { Machine } from '../../engine/machine.ts';
import { handlerStops, type Placed } from '../../engine/process-faults.ts';
import { untilDone } from '../../engine/retry-until-done.ts';
import { untilStarted } from '../../fakes/platform.ts';
import { openOn } from '../../toolkit/connect.ts';
import { type Host, hostOf } from '../../toolkit/ports.ts';
import { gapTimeoutMs, maxExtensionMs, queue as queueName } from '../../toolkit/settings.ts';
import { directReceiver } from '../serverless/callers.ts';
import { subscriptionPath } from '../teams/names.ts';
import { type Item, subscriptionName } from './plan.ts';
import type { World } from './run.ts';

export type Worker = Placed & {
  readonly toolkit: Toolkit;
  /** Posts to its receiver. @returns the status */
  request(body: string, headers?: object): Promise<number>;
};

/** Rejects the requests that contain a message which the topic does not accept. */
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

/** Connects a worker, or the process of a command. */
export function connectTo(world: World, machine: Machine, relay: boolean) {
  const { documents, redis, queue, plan, tell } = world;
  const broker = brokerOf(world);
  const noted = (fields: object, text: string) =>
    tell(() => `${machine.name}: ${text}${'reason' in fields ? ` (${fields.reason})` : ''}`);
  const log: Log = { debug() {}, info: noted, warn: noted, error: noted };
  const publisher = publisherOf(world, machine);
  const host = hostOf(machine, { documents, redis, broker, queue, publisher }, log);
  const variables =
    plan.setup.delivery === 'push' ? { K_SERVICE: 'shop', TASK_QUEUES: queueName } : {};
  return { host, ...openOn(host, { relay }, variables) };
}

export type Connection = ReturnType<typeof connectTo>;
/** What an operator's process does. */
export type Give = (toolkit: Toolkit, operator: Operator) => Promise<unknown>;

type Given = {
  readonly signal: AbortSignal;
  readonly transaction?: Transaction;
  send?(message: SentMessage): Promise<unknown>;
};

/** It takes time, fails while its downstream service is down, and its process may be stopped. */
function handlerOf(world: World, { machine, firestore }: Host, place: number) {
  const { plan, seen, sinceMs, isTroubled, tell } = world;
  const dice = world.diceOf(`handler in ${machine.name}`);
  const mayStop = handlerStops(world, { machine, place }, dice);
  return async (message: Delivered, { signal, transaction, send }: Given) => {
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

/** A process that publishes, relays, and pulls or receives the subscription. */
export function startWorker(world: World, place: number): Worker {
  const { plan, seen, workers, broker, tell } = world;
  const { delivery, transaction, concurrency, onPoison, maxAttempts } = plan.setup;
  const { leaseMs, storeTimeoutMs } = plan.setup;
  const name = `${'ABC'[place]}${workers.filter((one) => one.place === place).length + 1}`;
  const skewMs = plan.skewsMs[place] ?? 0;
  const machine = world.startMachine(name, skewMs);
  seen.machines.push(machine);
  tell(() => `${name} begins${skewMs ? `, its clock ${skewMs} ms ahead` : ''}`);
  const { host, toolkit } = connectTo(world, machine, true);
  const handle = handlerOf(world, host, place);
  const path = subscriptionPath(subscriptionName);
  const options = {
    topic: 'orders',
    transaction,
    concurrency,
    dedup: { leaseMs, storeTimeoutMs },
    fifo: { leaseMs, storeTimeoutMs, gapTimeoutMs, onPoison, maxAttempts },
  };
  let isClosing = false;
  const started = untilStarted(host, delivery, async () => {
    if (isClosing) return undefined;
    if (delivery === 'push')
      return toolkit.receive(path, handle, { ...options, token: 'platform' });
    await toolkit.subscribe(path, handle, { ...options, pull: { maxExtensionMs } });
    return undefined;
  });
  const { request, receive } = directReceiver(subscriptionName, started);
  const detach =
    delivery === 'push' &&
    broker.attach(path, {
      machine,
      receive,
    });
  return {
    machine,
    place,
    toolkit,
    request,
    isOpen: () => machine.isAlive() && !isClosing,
    async shutDown() {
      isClosing = true;
      if (detach) detach();
      // A frozen process gets its signal when it thaws.
      await pause(machine.system.clock, 0);
      tell(() => `${name}: calls close`);
      await toolkit.close();
      // The answers to the last requests are still on their way.
      await pause(machine.system.clock, 20);
      machine.kill();
    },
  };
}

export const openIn = ({ workers }: World) => workers.filter((worker) => worker.isOpen());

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
