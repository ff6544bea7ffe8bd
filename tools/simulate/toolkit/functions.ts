import type { Transaction } from '@google-cloud/firestore';
import type { PushService } from '../../../functions/push-service.ts';
import type { Deployable } from '../../../src/runtime/config/settings.ts';
import type { Runtime } from '../../../src/runtime/runtime.ts';
import { envelopeOf } from '../../../src/shared/backends/transports/push.ts';
import { lazy } from '../../../src/shared/core/lazy.ts';
import { shortName } from '../../../src/shared/core/names.ts';
import type { Environment } from '../../../src/shared/core/options.ts';
import type { Releaser } from '../fakes/cloud-tasks.ts';
import { untilStarted } from '../fakes/platform.ts';
import type { Receiver } from '../fakes/pubsub.ts';
import type { Handle } from '../scenarios/basic/handler.ts';
import type { Setup } from '../scenarios/basic/plan.ts';
import type { Host } from './ports.ts';
import {
  billingEnvironment,
  dedupAttemptsOf,
  environment,
  gapTimeoutMs,
  keysIn,
  maxRunMs,
  subscriptions,
} from './settings.ts';

/** An instance of a deployed function. Its first request starts it, and waits for the start. */
export type Instance<Service> = () => Promise<Service>;

const instanceOf = <Service>(
  host: Host,
  deployable: Deployable,
  variables: Environment,
  serve: (runtime: Runtime<Transaction>) => Promise<Service>,
): Instance<Service> => {
  const { configOf, createRuntime } = host.machine.library;
  return lazy(() =>
    untilStarted(host, deployable, () =>
      serve(createRuntime(configOf(deployable, variables), host.ports)),
    ),
  );
};

const dedupVariables = (setup: Setup, subscription: string): Environment => ({
  ...billingEnvironment(setup),
  ...(!setup.wakesFunctions && { TASK_QUEUES: '' }),
  SUBSCRIPTION: subscription,
  SINK: 'module:./billing.js',
  DEDUP_MODE: setup.transaction ? 'inbox' : 'lease',
  DEDUP_LEASE_MS: String(setup.leaseMs),
  DEDUP_STORE_TIMEOUT_MS: String(setup.storeTimeoutMs),
  DEDUP_MAX_ATTEMPTS: String(dedupAttemptsOf(setup, subscription)),
  DEDUP_MAX_RUN_MS: String(maxRunMs),
});

export const dedupFunction = (host: Host, setup: Setup, handle: Handle): Instance<PushService> =>
  instanceOf(host, 'dedup', dedupVariables(setup, subscriptions.plain), (runtime) =>
    host.machine.library.dedupService(runtime, { handle }),
  );

export function fifoFunction(host: Host, setup: Setup, handle: Handle): Instance<PushService> {
  const variables = {
    ...dedupVariables(setup, subscriptions.billing),
    FIFO_LEASE_MS: String(setup.leaseMs),
    FIFO_STORE_TIMEOUT_MS: String(setup.storeTimeoutMs),
    FIFO_MAX_ATTEMPTS: String(setup.maxAttempts),
    FIFO_COMMIT_EVERY: String(setup.commitEvery),
    FIFO_GAP_TIMEOUT_MS: String(gapTimeoutMs),
    FIFO_ON_POISON: setup.onPoison === 'block' ? 'block' : 'dead-letter',
  };
  return instanceOf(host, 'fifo', variables, (runtime) =>
    host.machine.library.fifoService(runtime, { handle }),
  );
}

export const delayFunction = (host: Host): Instance<PushService> =>
  instanceOf(
    host,
    'delay',
    { ...environment, SUBSCRIPTION: subscriptions.delay },
    host.machine.library.delayService,
  );

/** The App Engine app that releases delayed messages. */
export function releaseApp(host: Host, { store }: Pick<Setup, 'store'>): Releaser['answer'] {
  const variables = { ...environment, ...keysIn(store) };
  const { createTaskCalls, releaseService } = host.machine.library;
  const instance = instanceOf(host, 'appengine', variables, async (runtime) =>
    createTaskCalls(await releaseService(runtime)),
  );
  return async (call) => (await instance())(call);
}

/** The statuses that ack a push. */
export const acks = new Set([102, 200, 201, 202, 204]);

/** A function as the endpoint of a push subscription. */
export const pushEndpoint = (
  { machine, reasonFor }: Host,
  instance: Instance<PushService>,
): Receiver => ({
  machine,
  async receive(message, answer) {
    const { push } = await instance();
    const { status } = await push({
      headers: { 'content-type': 'application/json' },
      body: envelopeOf(message),
    });
    answer(acks.has(status) ? 'ack' : 'nack', reasonFor(message.messageId));
  },
});

/** The URL of the function that a subscription pushes to. */
export const endpointOf = (subscription: string): string =>
  `https://${shortName(subscription)}.invalid`;
