import type { Toolkit } from '../../../../src/connect/api.ts';
import type { Outgoing } from '../../../../src/runtime/context/message.ts';
import type { Machine } from '../../engine/machine.ts';
import type { Releaser } from '../../fakes/cloud-tasks.ts';
import {
  billingLimits,
  connectOn,
  releaseRouteOf,
  subscribeBilling,
} from '../../toolkit/connect.ts';
import {
  dedupFunction,
  delayFunction,
  endpointOf,
  fifoFunction,
  pushEndpoint,
  releaseApp,
} from '../../toolkit/functions.ts';
import type { Host, Services } from '../../toolkit/ports.ts';
import { billingSubscriptions, environment, subscriptions } from '../../toolkit/settings.ts';
import type { Handle } from './handler.ts';
import type { Setup } from './plan.ts';

/** What runs on one machine of the service. */
export type Program = {
  readonly machine: Machine;
  readonly toolkit: Toolkit;
  /** Publishes to `orders`, outside a transaction. */
  publish(message: Outgoing): Promise<unknown>;
  readonly release: Releaser['answer'];
  /** Receives a task for the URL of a function, if a function runs on this machine. */
  readonly wake?: (url: string) => Releaser['answer'];
  /** Posts to a path of the dedup and fifo functions, if they run on this machine. */
  readonly post?: (path: string) => Promise<unknown>;
  /**
   * How many timers the program's subscriptions keep while idle: one each for sweeps, stored
   * retries and the retries of stored dead letters, two to watch the stored work of each other
   * subscription, three for the checks of the shared listeners, and one for all registrations.
   */
  readonly subscriberTimers: number;
};

type ProgramParts = {
  readonly host: Host;
  readonly services: Services;
  readonly setup: Setup;
  /** Whether the app finishes the work that other processes have left. */
  readonly isRelay: boolean;
  readonly handle: Handle;
};

/**
 * Starts the service's app, which publishes through `connect`, and an instance of each function
 * that the setup deploys.
 */
export function startProgram({
  host,
  services: { broker },
  setup,
  isRelay,
  handle,
}: ProgramParts): Program {
  const { billedBy, releasedBy, store, isCompact } = setup;
  const needsKeys = billedBy === 'connect' || releasedBy === 'connect';
  const toolkit = connectOn(
    host,
    {
      relay: isRelay,
      numbering: isCompact ? 'compact' : 'outbox',
      limitsOf: (name) => billingLimits(setup, name),
      ...(needsKeys && { store }),
    },
    setup.hasQueue ? environment : { ...environment, TASK_QUEUES: '' },
  );
  broker.attach(subscriptions.delay, pushEndpoint(host, delayFunction(host)));
  const app = {
    machine: host.machine,
    toolkit,
    publish: (message: Outgoing) => toolkit.publish('orders', message),
    release: releasedBy === 'connect' ? releaseRouteOf(toolkit) : releaseApp(host, setup),
  };
  if (billedBy === 'connect') {
    subscribeBilling(host, toolkit, setup, handle);
    const { length } = billingSubscriptions(setup);
    return { ...app, subscriberTimers: length * 3 + length * (length - 1) * 2 + 4 };
  }
  const fifo = fifoFunction(host, setup, handle);
  broker.attach(subscriptions.billing, pushEndpoint(host, fifo));
  const dedup = setup.splitsPlain ? dedupFunction(host, setup, handle) : undefined;
  if (dedup) broker.attach(subscriptions.plain, pushEndpoint(host, dedup));
  const scheduled = dedup && setup.wakesFunctions ? [fifo, dedup] : [fifo];
  return {
    ...app,
    subscriberTimers: 0,
    wake: (url) => async (call) =>
      (await (dedup && url === endpointOf(subscriptions.plain) ? dedup : fifo)()).push(call),
    post: (path) => Promise.all(scheduled.map(async (one) => (await one()).commands?.[path]?.())),
  };
}
