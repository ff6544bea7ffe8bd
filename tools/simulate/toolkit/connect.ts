import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Transaction } from '@google-cloud/firestore';
import type { ConnectOptions, SubscribeOptions, Toolkit } from '../../../src/connect/api.ts';
import type { Runtime } from '../../../src/runtime/runtime.ts';
import type { ReceiverConfig } from '../../../src/runtime/transports/receive.ts';
import type { Environment } from '../../../src/shared/core/options.ts';
import type { Machine } from '../engine/machine.ts';
import type { Releaser } from '../fakes/cloud-tasks.ts';
import { untilStarted } from '../fakes/platform.ts';
import type { Handle } from '../scenarios/basic/handler.ts';
import type { Setup } from '../scenarios/basic/plan.ts';
import { currentLibrary } from './library.ts';
import type { Host } from './ports.ts';
import {
  billingSubscriptions,
  consumer,
  dedupAttemptsOf,
  environment,
  gapTimeoutMs,
  maxExtensionMs,
  maxRunMs,
  projectId,
} from './settings.ts';

/**
 * The limits that the functions take from their variables, and the low-level layers from their
 * options. Unlike `retry` and `timeoutMs`, they set no back-off and allow a late result.
 */
export type Limits = {
  readonly dedup?: { readonly maxAttempts?: number; readonly maxRunMs?: number };
  readonly fifo?: { readonly maxAttempts: number };
};

function withLimits<Config extends Pick<ReceiverConfig, 'consumer'>>(
  config: Config,
  limits?: Limits,
): Config {
  const { consumer } = config;
  const dedup = { ...consumer.dedup, ...limits?.dedup };
  const fifo = { ...consumer.fifo, options: { ...consumer.fifo?.options, ...limits?.fifo } };
  return { ...config, consumer: { ...consumer, dedup, fifo } };
}

const runtimes = new WeakMap<Toolkit, Runtime<Transaction>>();

/** The runtime behind a connection that `openOn` has made. */
export const runtimeOf = (toolkit: Toolkit) => runtimes.get(toolkit) as Runtime<Transaction>;

/**
 * `connect` on the ports of a simulated machine. The app runs on App Engine, so its tasks need no
 * token.
 */
export function openOn(
  { machine, ports, firestore }: Host,
  {
    store,
    limitsOf,
    namesDatabase = true,
    ...options
  }: Pick<
    ConnectOptions,
    | 'store'
    | 'relay'
    | 'numbering'
    | 'queues'
    | 'release'
    | 'create'
    | 'deadLetterTopic'
    | 'streamRetentionDays'
  > & {
    /** `connect` has no options for these, so they are given to its runtime. */
    readonly limitsOf?: (subscription: string) => Limits | undefined;
    /** Otherwise a program with Redis learns only later that it has a database. */
    readonly namesDatabase?: boolean;
  },
  variables: Environment = environment,
) {
  const { configOfOptions, createRuntime, toolkitOf } = machine.library;
  // The runtime reaches Redis and Pub/Sub through its ports, and calls neither of these clients.
  const unused = {} as never;
  const keys = store !== undefined &&
    store !== 'firestore' && { store, redis: unused, ...(namesDatabase && { firestore }) };
  const config = configOfOptions(
    { projectId, ...options, ...keys },
    { ...variables, GAE_SERVICE: 'default' },
  );
  const runtime = createRuntime(config, ports);
  const limited: typeof runtime = {
    ...runtime,
    subscribe: (one, handle) => runtime.subscribe(withLimits(one, limitsOf?.(one.name)), handle),
    receive: (one, handle) => runtime.receive(withLimits(one, limitsOf?.(one.name)), handle),
  };
  const { toolkit } = toolkitOf(limited, { pubsub: unused, firestore: () => firestore });
  runtimes.set(toolkit, runtime);
  return { runtime, toolkit };
}

export const connectOn = (...given: Parameters<typeof openOn>): Toolkit => openOn(...given).toolkit;

/** A released version must be told for how long the simulated client extends a delivery. */
export const extensionOptionOf = ({ library }: Machine): object =>
  library === currentLibrary ? {} : { pull: { maxExtensionMs } };

export const billingLimits = (setup: Setup, subscription: string): Limits => ({
  dedup: { maxRunMs, maxAttempts: dedupAttemptsOf(setup, subscription) },
  fifo: { maxAttempts: setup.maxAttempts },
});

/** Subscribes billing's handler to each of its subscriptions. */
export function subscribeBilling(host: Host, toolkit: Toolkit, setup: Setup, handle: Handle): void {
  const { transaction, leaseMs, storeTimeoutMs, commitEvery, onPoison } = setup;
  for (const name of billingSubscriptions(setup)) {
    const options = {
      consumer,
      topic: 'orders',
      dedup: { leaseMs, storeTimeoutMs },
      fifo: { leaseMs, storeTimeoutMs, commitEvery, gapTimeoutMs, onPoison },
      ...extensionOptionOf(host.machine),
    } satisfies SubscribeOptions;
    void untilStarted(host, 'subscribe', () =>
      transaction
        ? toolkit.subscribe(name, handle, { ...options, transaction })
        : toolkit.subscribe(name, handle, options),
    );
  }
}

/**
 * `toolkit.release` behind a web framework, which has read the body and answers 500 if a route
 * rejects.
 */
export const releaseRouteOf =
  (toolkit: Toolkit): Releaser['answer'] =>
  ({ headers, body }) =>
    new Promise((resolve) => {
      const request = { method: 'POST', headers, body } as unknown as IncomingMessage;
      const response = {
        writeHead: (status: number) => ({ end: () => resolve({ status }) }),
      } as unknown as ServerResponse;
      toolkit.release(request, response).catch(() => resolve({ status: 500 }));
    });
