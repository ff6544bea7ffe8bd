import type { IncomingMessage, ServerResponse } from 'node:http';
import type { ConnectOptions, SubscribeOptions, Toolkit } from '../../../src/connect/api.ts';
import type { Environment } from '../../../src/shared/core/options.ts';
import type { Releaser } from '../fakes/cloud-tasks.ts';
import { untilStarted } from '../fakes/platform.ts';
import type { Handle } from '../scenarios/basic/handler.ts';
import type { Setup } from '../scenarios/basic/plan.ts';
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
 * `connect` on the ports of a simulated machine. The app runs on App Engine, so its tasks need no
 * token.
 */
export function openOn(
  { machine, ports, firestore }: Host,
  {
    store,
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
  >,
  variables: Environment = environment,
) {
  const { configOfOptions, createRuntime, toolkitOf } = machine.library;
  // The runtime reaches Redis and Pub/Sub through its ports, and calls neither of these clients.
  const unused = {} as never;
  const keys = store !== undefined && store !== 'firestore' && { store, redis: unused, firestore };
  const config = configOfOptions(
    { projectId, ...options, ...keys },
    { ...variables, GAE_SERVICE: 'default' },
  );
  const runtime = createRuntime(config, ports);
  const { toolkit } = toolkitOf(runtime, { pubsub: unused, firestore: () => firestore });
  return { runtime, toolkit };
}

export const connectOn = (...given: Parameters<typeof openOn>): Toolkit => openOn(...given).toolkit;

/** Subscribes billing's handler to each of its subscriptions. */
export function subscribeBilling(host: Host, toolkit: Toolkit, setup: Setup, handle: Handle): void {
  const { transaction, leaseMs, storeTimeoutMs, maxAttempts, commitEvery, onPoison } = setup;
  for (const name of billingSubscriptions(setup)) {
    const options = {
      consumer,
      topic: 'orders',
      dedup: { leaseMs, storeTimeoutMs, maxRunMs, maxAttempts: dedupAttemptsOf(setup, name) },
      fifo: { leaseMs, storeTimeoutMs, maxAttempts, commitEvery, gapTimeoutMs, onPoison },
      pull: { maxExtensionMs },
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
