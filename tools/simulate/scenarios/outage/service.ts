import type { Transaction } from '@google-cloud/firestore';
import type { ConnectOptions, SubscribeOptions, Toolkit } from '../../../../src/connect/api.ts';
import type { Delivered } from '../../../../src/runtime/context/message.ts';
import type { SentMessage } from '../../../../src/runtime/publish/send.ts';
import type { Verdict } from '../../../../src/shared/core/delivery.ts';
import type { Log } from '../../../../src/shared/core/ports.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import type { Stage } from '../../engine/environment.ts';
import type { Machine } from '../../engine/machine.ts';
import type { Placed, Strike } from '../../engine/process-faults.ts';
import type { Queue, Releaser } from '../../fakes/cloud-tasks.ts';
import { untilStarted } from '../../fakes/platform.ts';
import type { Broker } from '../../fakes/pubsub.ts';
import { extensionOptionOf, type Limits, openOn } from '../../toolkit/connect.ts';
import { type Host, hostOf, type Services } from '../../toolkit/ports.ts';
import { queue as queueName } from '../../toolkit/settings.ts';
import { directReceiver, post } from '../serverless/callers.ts';
import { subscriptionPath } from '../teams/names.ts';
import { subscriptionName } from './plan.ts';

export type Worker = Placed & {
  readonly toolkit: Toolkit;
  /** Posts to its receiver. @returns the status */
  request(body: string, headers?: object): Promise<number>;
};

/** A service with one subscription, for the scenarios `outage` and `recovery`. */
export interface Service extends Stage {
  readonly plan: {
    readonly setup: { readonly delivery: 'pull' | 'push' };
    readonly skewsMs: readonly number[];
  };
  readonly seen: { readonly machines: Machine[] };
  readonly broker: Broker;
  readonly queue: Queue;
  /** Includes those that have ended. */
  readonly workers: readonly Worker[];
  readonly strike: Strike;
  readonly deadLetterTopic?: ConnectOptions['deadLetterTopic'];
  /** Pub/Sub as a machine reaches it. */
  pubsubOf(machine: Machine): Pick<Services, 'broker' | 'publisher' | 'flowControl' | 'notify'>;
}

export interface HandlerContext {
  readonly signal: AbortSignal;
  readonly transaction?: Transaction;
  send?(message: SentMessage): Promise<unknown>;
}

/** What a worker subscribes with. */
export interface Program {
  readonly options: Pick<
    SubscribeOptions,
    'concurrency' | 'dedup' | 'fifo' | 'retry' | 'onOutage'
  > & {
    readonly transaction: boolean;
  };
  readonly limits: Limits;
  handle(message: Delivered, context: HandlerContext): Promise<Verdict | undefined>;
}

/** Connects a worker, or the process of a command. */
export function connectTo(
  service: Service,
  machine: Machine,
  relay: boolean,
  limitsOf = (): Limits => ({}),
) {
  const { documents, redis, queue, plan, tell, deadLetterTopic } = service;
  const noted = (fields: object, text: string) =>
    tell(() => `${machine.name}: ${text}${'reason' in fields ? ` (${fields.reason})` : ''}`);
  const log: Log = { debug() {}, info: noted, warn: noted, error: noted };
  const host = hostOf(machine, { documents, redis, queue, ...service.pubsubOf(machine) }, log);
  const variables =
    plan.setup.delivery === 'push' ? { K_SERVICE: 'shop', TASK_QUEUES: queueName } : {};
  return {
    host,
    ...openOn(host, { relay, limitsOf, ...(deadLetterTopic && { deadLetterTopic }) }, variables),
  };
}

/** A process that publishes, relays, and pulls or receives the subscription. */
export function startWorker(
  service: Service,
  place: number,
  programOf: (host: Host) => Program,
): Worker {
  const { plan, seen, workers, broker, tell } = service;
  const { delivery } = plan.setup;
  const name = `${'ABC'[place]}${workers.filter((one) => one.place === place).length + 1}`;
  const skewMs = plan.skewsMs[place] ?? 0;
  const machine = service.startMachine(name, skewMs);
  seen.machines.push(machine);
  tell(() => `${name} begins${skewMs ? `, its clock ${skewMs} ms ahead` : ''}`);
  const { host, toolkit } = connectTo(service, machine, true, () => program.limits);
  const program: Program = programOf(host);
  const path = subscriptionPath(subscriptionName);
  const options = { topic: 'orders', ...program.options };
  let isClosing = false;
  const started = untilStarted(host, delivery, async () => {
    if (isClosing) return undefined;
    if (delivery === 'push')
      return toolkit.receive(path, program.handle, { ...options, token: 'platform' });
    await toolkit.subscribe(path, program.handle, { ...options, ...extensionOptionOf(machine) });
    return undefined;
  });
  const { request, receive } = directReceiver(subscriptionName, started);
  const detach = delivery === 'push' && broker.attach(path, { machine, receive });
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

export const openIn = ({ workers }: Pick<Service, 'workers'>) =>
  workers.filter((worker) => worker.isOpen());

/** The workers that Cloud Tasks can call. */
export const wakeUpsTo = (service: Service, onRejected?: () => void): Releaser[] =>
  openIn(service).map(({ machine, request }) => ({
    machine,
    async answer({ body, headers }) {
      service.tell(() => `${machine.name}: a wake-up begins`);
      const status = await request(String(body), headers);
      if (status >= 300) onRejected?.();
      return { status };
    },
  }));

/** The scheduled request of a push service. */
export function tick(service: Service): void {
  const [worker] = openIn(service).filter(({ machine }) => machine.isRunning());
  if (service.plan.setup.delivery === 'push')
    worker?.machine.here(() => void worker.toolkit.work.fetch(post('work', '')));
}

/** After this time the platform kills a worker that has not shut down, such as a frozen worker. */
const gracePeriodMs = 30_000;

/** Stops all workers before `atMs`, and starts their replacements at that time. */
export function replaceAllAt({ workers, strike, time, tell }: Service, atMs: number): void {
  time.at(atMs - gracePeriodMs, () => {
    for (const { machine, place } of workers)
      strike({ kind: 'restart', place, forMs: gracePeriodMs }, machine);
  });
  time.at(atMs - 1, () => {
    for (const { machine, place } of workers) {
      // A worker that has started in the meantime is still open, and has no replacement yet.
      strike({ kind: 'kill', place, forMs: 1 }, machine);
      if (!machine.isAlive()) continue;
      tell(() => `${machine.name} is killed`);
      machine.kill();
    }
  });
}
