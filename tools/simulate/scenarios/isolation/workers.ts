import type { Delivered } from '../../../../src/runtime/context/message.ts';
import type { Log } from '../../../../src/shared/core/ports.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import type { Placed } from '../../engine/process-faults.ts';
import { untilStarted } from '../../fakes/platform.ts';
import type { Receiver } from '../../fakes/pubsub.ts';
import { connectOn, extensionOptionOf } from '../../toolkit/connect.ts';
import { currentLibrary } from '../../toolkit/library.ts';
import { hostOf } from '../../toolkit/ports.ts';
import { queue as queueName } from '../../toolkit/settings.ts';
import { directReceiver } from '../serverless/callers.ts';
import { subscriptionPath, topicPath } from '../teams/names.ts';
import { databaseCallsOf } from './database-outage.ts';
import { type Aborting, handlerOf } from './handler.ts';
import type { Life } from './outcome.ts';
import { hour, leaseMs, subscriptionName, timeoutMs } from './plan.ts';
import type { World } from './run.ts';

export interface Worker extends Placed {
  readonly life: Life;
  /** Posts to its receiver. @returns the status */
  request(body: string, headers?: object): Promise<number>;
}

/** Longer than a push is in transit to its machine. */
const transitMs = 12;

interface PushServer extends Pick<Receiver, 'receive'> {
  /** Resolves once every push so far has been answered, as when an HTTP server closes. */
  drained(): Promise<unknown>;
}

function pushServerOf(receive: Receiver['receive']): PushServer {
  const answers: Promise<void>[] = [];
  return {
    receive(message, answer) {
      const { promise, resolve } = Promise.withResolvers<void>();
      answers.push(promise);
      receive(message, (kind, reason) => resolve(answer(kind, reason)));
    },
    drained: () => Promise.all(answers),
  };
}

export function startWorker(world: World, place: number): Worker {
  const { plan, workers, broker, documents, redis, queue, tell, sinceMs } = world;
  const { delivery, transaction, concurrency, onPoison, hasRetryOption } = plan.setup;
  const { batch, withoutDatabase, flowControl, connections } = plan.setup;
  const name = `${'ABC'[place]}${workers.filter((one) => one.place === place).length + 1}`;
  const machine = world.startMachine(name, 0);
  const life: Life = { machine, place, beganAtMs: sinceMs() };
  void machine.killed.then(() => Object.assign(life, { endedAtMs: sinceMs() }));
  tell(() => `${name} begins`);
  const noted = (_: object, text: string) => tell(() => `${name}: ${text}`);
  const error = (fields: object, text: string) => {
    world.errors.push({ text, atMs: sinceMs() });
    noted(fields, text);
  };
  const log: Log = { debug() {}, info: noted, warn: noted, error };
  const hasLongRuns = plan.setup.aim === 'long runs';
  const client = {
    flowControl,
    // Long runs meet the real client's limit.
    extensionMs: hasLongRuns ? hour : undefined,
    // The previous release takes a further window whenever a stream ends.
    keepsStreams: plan.release !== undefined && machine.library !== currentLibrary,
  };
  const services = { documents, redis, broker, queue, publisher: broker.publisher, ...client };
  const database = { connections, callDatabase: databaseCallsOf(world, machine) };
  const host = hostOf(machine, { ...services, ...database }, log);
  const variables = delivery === 'push' ? { K_SERVICE: 'shop', TASK_QUEUES: queueName } : {};
  const toolkit = connectOn(host, { relay: false }, variables);
  const handleBatch = handlerOf(world, machine, place);
  const handleOne = async (message: Delivered, context: Aborting) =>
    (await handleBatch([message], context))[0];
  // The overloads of `subscribe` and `receive` cannot follow a choice that is made at run time.
  const handle = (batch ? handleBatch : handleOne) as typeof handleOne;
  const path = subscriptionPath(subscriptionName);
  const divert = { publisher: host.ports.broker.publisher, topic: topicPath('diverted') };
  const attempts = onPoison === 'retry' ? 100 : 2;
  const options = {
    topic: 'orders',
    transaction,
    concurrency,
    ...(plan.setup.timeoutMs !== 'default' && { timeoutMs: plan.setup.timeoutMs ?? timeoutMs }),
    ...(hasRetryOption && { retry: { attempts, minMs: 2_000, maxMs: 5_000 } }),
    ...(batch && ({ batch } as object)),
    ...(withoutDatabase === 'open' && { onOutage: 'open' as const }),
    ...(withoutDatabase === 'shadow' && { shadow: true }),
    dedup: { leaseMs },
    fifo: { leaseMs, startAt: 1, onPoison: onPoison === 'divert' ? { divert } : onPoison },
  };
  const started = untilStarted(host, delivery, async () => {
    if (delivery === 'push')
      return toolkit.receive(path, handle, { ...options, token: 'platform' });
    await toolkit.subscribe(path, handle, {
      ...options,
      ...(!hasLongRuns && extensionOptionOf(machine)),
    });
    return undefined;
  });
  void started.then(() => Object.assign(life, { readyAtMs: sinceMs() }));
  const { request, receive } = directReceiver(subscriptionName, started);
  const server = pushServerOf(receive);
  const endpoint = { machine, maxMessages: flowControl / 2, receive: server.receive };
  const stopPushes = delivery === 'push' ? broker.attach(path, endpoint) : undefined;
  return {
    machine,
    place,
    life,
    request,
    isOpen: () => machine.isAlive() && life.closingAtMs === undefined,
    async shutDown() {
      tell(() => `${name}: calls close`);
      life.closingAtMs = sinceMs();
      stopPushes?.();
      await toolkit.close();
      // The last answers leave the process before it exits.
      await pause(machine.system.clock, stopPushes ? transitMs : 0);
      await server.drained();
      tell(() => `${name} exits`);
      machine.exit();
    },
  };
}
