import type { Delivered } from '../../../../src/runtime/context/message.ts';
import type { Log } from '../../../../src/shared/core/ports.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import type { Machine } from '../../engine/machine.ts';
import type { Placed } from '../../engine/process-faults.ts';
import { untilStarted } from '../../fakes/platform.ts';
import { connectOn } from '../../toolkit/connect.ts';
import { hostOf } from '../../toolkit/ports.ts';
import { maxExtensionMs, queue as queueName } from '../../toolkit/settings.ts';
import { directReceiver } from '../serverless/callers.ts';
import { subscriptionPath, topicPath } from '../teams/names.ts';
import { delayMs, flowControl, leaseMs, subscriptionName, timeoutMs } from './plan.ts';
import type { World } from './run.ts';

export interface Worker extends Placed {
  /** Posts to its receiver. @returns the status */
  request(body: string, headers?: object): Promise<number>;
}

function handlerOf(world: World, machine: Machine, place: number) {
  const { items, runs, sinceMs, tell } = world;
  const { clock } = machine.system;
  return async ({ key: id }: Delivered, { signal }: { readonly signal: AbortSignal }) => {
    const isFirst = runs.every((run) => run.id !== id);
    const run = { id, machine, beganAtMs: sinceMs(), isDone: false };
    runs.push(run);
    const behaviour = world.isTroubled() ? items.get(id)?.behaviour : 'healthy';
    tell(() => `${machine.name}: begins ${id} (${behaviour})`);
    if (behaviour === 'waits' && isFirst) return machine.library.retry({ delayMs });
    if (behaviour === 'fails' || (behaviour?.startsWith('fails') && isFirst))
      throw new Error('the downstream service is down');
    if (behaviour === 'crashes') world.strike({ kind: 'kill', place, forMs: 1_000 }, machine);
    const hangs = behaviour === 'hangs' || behaviour === 'failsThenHangs';
    await pause(clock, hangs ? 2 * timeoutMs : behaviour === 'slow' ? 1_000 : 0);
    signal.throwIfAborted();
    run.isDone = true;
    return undefined;
  };
}

export function startWorker(world: World, place: number): Worker {
  const { plan, workers, broker, documents, redis, queue, tell } = world;
  const { delivery, transaction, concurrency, onPoison, storesRetries } = plan.setup;
  const name = `${'AB'[place]}${workers.filter((one) => one.place === place).length + 1}`;
  const machine = world.startMachine(name, 0);
  tell(() => `${name} begins`);
  const noted = (_: object, text: string) => tell(() => `${name}: ${text}`);
  const log: Log = { debug() {}, info: noted, warn: noted, error: noted };
  const services = { documents, redis, broker, queue, publisher: broker.publisher, flowControl };
  const host = hostOf(machine, services, log);
  const variables = delivery === 'push' ? { K_SERVICE: 'shop', TASK_QUEUES: queueName } : {};
  const toolkit = connectOn(host, { relay: false }, variables);
  const handle = handlerOf(world, machine, place);
  const path = subscriptionPath(subscriptionName);
  const divert = { publisher: host.ports.broker.publisher, topic: topicPath('diverted') };
  const attempts = onPoison === 'retry' ? 100 : 2;
  const options = {
    topic: 'orders',
    transaction,
    concurrency,
    timeoutMs,
    ...(storesRetries && { retry: { attempts, minMs: 2_000, maxMs: 5_000 } }),
    dedup: { leaseMs },
    fifo: { leaseMs, startAt: 1, onPoison: onPoison === 'divert' ? { divert } : onPoison },
  };
  const started = untilStarted(host, delivery, async () => {
    if (delivery === 'push')
      return toolkit.receive(path, handle, { ...options, token: 'platform' });
    await toolkit.subscribe(path, handle, { ...options, pull: { maxExtensionMs } });
    return undefined;
  });
  const { request, receive } = directReceiver(subscriptionName, started);
  if (delivery === 'push')
    broker.attach(path, {
      machine,
      maxMessages: flowControl / 2,
      receive,
    });
  const shutDown = () => toolkit.close().then(machine.kill);
  return { machine, place, request, isOpen: machine.isAlive, shutDown };
}
