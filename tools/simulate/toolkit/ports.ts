import type { Firestore, Transaction } from '@google-cloud/firestore';
import type { Ports } from '../../../src/runtime/context/ports.ts';
import type { Log, Publisher } from '../../../src/shared/core/ports.ts';
import { pause } from '../../../src/shared/core/time.ts';
import type { Machine } from '../engine/machine.ts';
import type { Queue } from '../fakes/cloud-tasks.ts';
import { type Connection, type Documents, documentsClient } from '../fakes/firestore.ts';
import type { Broker } from '../fakes/pubsub.ts';
import { type ClientSettings, pubsubClient } from '../fakes/pubsub-pull.ts';
import type { SimulatedRedis } from '../fakes/redis.ts';

/** The simulated services, which all machines of a run share. */
export type Services = ClientSettings & {
  readonly documents: Documents;
  readonly redis: SimulatedRedis;
  readonly broker: Broker;
  /** The broker's publisher, with the dead-letter topic added. */
  readonly publisher: Publisher;
  /** Absent if the account may publish to every topic. */
  mayPublish?(topic: string): boolean;
  readonly queue: Pick<Queue, 'schedulerFor'>;
  /** Absent for an account that may create no subscription. */
  readonly createSubscription?: (name: string) => void;
  /** Limits the transactions of the machine's handlers, as a Postgres pool does. */
  readonly connections?: number | undefined;
  /** Replaces the machine's own calls to Firestore, so that only the database can be down. */
  readonly callDatabase?: Connection['call'];
  /** Replaces the transit of the snapshots of Firestore's listeners, so that they can be late. */
  readonly notify?: Connection['here'];
};

/** A machine with its clients. */
export type Host = {
  readonly machine: Machine;
  readonly firestore: Firestore;
  readonly ports: Ports<Transaction>;
  /**
   * Why this machine last acked or nacked a message. Pub/Sub is not told the reason, so it is read
   * from the log.
   */
  reasonFor(messageId: string): string | undefined;
};

/** The log lines in which the transports give their reason for an ack or a nack. */
const verdictLines = new Set(['acked', 'not acked', 'dead letter']);

const nothingToLoad = async () => {};
const notPermitted = () => Promise.reject(new Error('this account may not create resources'));

/**
 * The ports of a runtime. Each call to a service goes through the machine, where it may be refused,
 * lost or late.
 */
export function hostOf(machine: Machine, services: Services, output: Log): Host {
  const { system, call, here } = machine;
  const { createSubscription, flowControl, connections } = services;
  const pool = connections && { handlerSlots: machine.library.createSemaphore(connections) };
  const firestore = documentsClient(services.documents, {
    call: services.callDatabase ?? call,
    here: services.notify ?? here,
    pause: (ms) => pause(system.clock, ms),
  });
  const inRedis = <Port extends object>(port: Port) => machine.reach(port, 'STORE_UNAVAILABLE');
  const lookUp = (name: string) => call(`a look-up of ${name}`, () => ({ name }));

  const reasons = new Map<string, string>();
  const notingReasons = (level: 'debug' | 'warn') => (fields: object, text: string) => {
    if (verdictLines.has(text) && 'messageId' in fields && 'reason' in fields)
      reasons.set(String(fields.messageId), String(fields.reason));
    output[level]({ ...fields }, text);
  };
  const reasonFor = (messageId: string) => reasons.get(messageId);
  const subscriptionOf = pubsubClient({ ...services, machine, reasonFor });

  const ports: Ports<Transaction> = {
    system,
    log: { ...output, debug: notingReasons('debug'), warn: notingReasons('warn') },
    store: async () => ({ ...machine.library.firestoreStore(firestore, system.clock), ...pool }),
    redis: async () => ({
      records: inRedis(services.redis.records),
      done: inRedis(services.redis.done),
      ...inRedis(services.redis.counts),
    }),
    broker: {
      publisher: machine.reach(services.publisher, 'SERVICE_UNAVAILABLE'),
      getTopic: lookUp,
      mayPublish: async (topic) => services.mayPublish?.(topic) ?? true,
      subscription: (name) => ({
        name,
        getMetadata: () =>
          call(`a look-up of ${name}`, () => [services.broker.metadataOf(name)] as const),
      }),
      async pull(name) {
        const open = () => subscriptionOf(name);
        return { subscription: open(), system, ...(flowControl && { extraStream: open }) };
      },
      backlogStartMs: (name) =>
        call(`a snapshot of ${name}`, () => services.broker.backlogStartMs(name)),
      seek: (name, atMs) => call(`a seek of ${name}`, () => services.broker.seek(name, atMs)),
      createTopic: notPermitted,
      createSubscription: (_, name) =>
        createSubscription
          ? call(`the creation of ${name}`, () => createSubscription(name))
          : notPermitted(),
      load: nothingToLoad,
      warmUp: nothingToLoad,
    },
    tasks: {
      schedulerFor: (release) =>
        machine.reach(services.queue.schedulerFor(release, machine.name), 'SERVICE_UNAVAILABLE'),
      getQueue: lookUp,
      createQueue: notPermitted,
      load: nothingToLoad,
      warmUp: nothingToLoad,
    },
  };
  return { machine, firestore, ports, reasonFor };
}
