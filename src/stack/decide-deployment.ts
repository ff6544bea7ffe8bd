import { httpSinkTimeoutMs, requestSecondsFor } from '../../functions/decide-sink-timeouts.ts';
import { routeDefaults } from '../runtime/config/settings.ts';
import { longestRetentionSeconds } from '../shared/backends/google/safe-resources.ts';
import type { Environment } from '../shared/core/options.ts';
import { delayOptions } from '../shared/delay/options.ts';
import { dedup, delay, type Route } from './decide-names.ts';
import { localQueue, type Resources } from './resources.ts';

// This file gives `dev` and tests the resources and settings that the Terraform module deploys for
// routes and the chain, but with shorter waits.

export type Deployment = {
  readonly project: string;
  readonly routes: readonly Route[];
  /** The settings with which the `dedup` function keeps its keys in Redis. */
  readonly redis?: Environment | undefined;
};

export type LocalFunction = {
  readonly kind: 'route' | 'delay' | 'dedup' | 'fifo';
  /** The name of the function, its subscription and its consumer. */
  readonly name: string;
  readonly topic: string;
  readonly isActive: boolean;
  readonly settings: Environment;
  /** Set if the function calls the user's service. */
  readonly route?: Route;
};

/** The number of pushes that a function handles concurrently. */
export const concurrency = 20;

const leaseMs = 10_000;
const maxAttempts = 100;
const weekSeconds = 604_800;

const retentionSecondsOf = (kind: LocalFunction['kind']) =>
  kind === 'route' ? longestRetentionSeconds : weekSeconds;

const ackDeadlinesSeconds = {
  delay: 60,
  dedup: 60,
  fifo: requestSecondsFor(httpSinkTimeoutMs),
  route: requestSecondsFor(Number(routeDefaults.SINK_TIMEOUT_MS)),
};

/**
 * The queues whose delayed messages the App Engine app publishes. Includes the default queue of
 * `connect`, because a program that uses `connect` may exit before its messages are due.
 */
export const releasedQueuesOf = (project: string): string[] =>
  [delay.name, 'ptk'].map((name) => localQueue(project, name));

const deadLetterTopicOf = (project: string, name: string) =>
  `projects/${project}/topics/${name}-dead-letter`;

/** Settings that shorten all leases to `ms`, so that the work of a killed process resumes soon. */
export const shortLeases = (ms: number) => ({
  DEDUP_LEASE_MS: String(ms),
  FIFO_LEASE_MS: String(ms),
  FIFO_SWEEP_AFTER_MS: String(ms),
  OUTBOX_RELAY_LEASE_MS: String(ms),
});

const settingsOf = (project: string, name: string) => ({
  ...shortLeases(leaseMs),
  GOOGLE_CLOUD_PROJECT: project,
  DELAY_LEASE_MS: String(delayOptions.leaseMs.min),
  DEAD_LETTER_TOPIC: deadLetterTopicOf(project, name),
  // A long timeout, because all deployables start at once and share a process with the emulator.
  PROBE_TIMEOUT_MS: '60000',
});

const targetsOf = (routes: readonly Route[]) =>
  routes.flatMap(({ topic, isChain }) =>
    isChain ? dedup.topic : topic === delay.topic ? [] : topic,
  );

/**
 * The topic for delayed messages that name none in the attribute `ptk-target`. Prefers a topic that
 * an active function reads, because any other topic would drop the messages.
 */
export function finalTopicOf(routes: readonly Route[]): string {
  const targets = targetsOf(routes.filter(({ isActive }) => isActive));
  const [first = dedup.topic] = targets;
  return targets.includes(dedup.topic) ? dedup.topic : first;
}

/** The delay function, and the functions of the routes and of the chain. */
export function functionsOf({ project, routes, redis }: Deployment): LocalFunction[] {
  const subscriber = (name: string) => ({
    ...settingsOf(project, name),
    K_SERVICE: name,
    SUBSCRIPTION: name,
  });
  const consumer = (kind: LocalFunction['kind'], name: string, sink: string) => ({
    ...subscriber(name),
    CONSUMER: name,
    SINK: sink,
    SINK_CONCURRENCY: String(concurrency),
    TASK_QUEUES: localQueue(project, `${name}-retries`),
    DEDUP_TTL_SECONDS: String(retentionSecondsOf(kind) + longestRetentionSeconds + 86_400),
    ERROR_DETAILS: 'on',
  });
  const ofRoute = (route: Route): LocalFunction[] => {
    const { name, topic, url, isChain, isActive } = route;
    const kind = isChain ? 'fifo' : 'route';
    const last = {
      kind,
      name,
      topic,
      isActive,
      route,
      settings: consumer(kind, name, url),
    } as const;
    if (!isChain) return [last];
    const settings = {
      ...consumer('dedup', dedup.name, `topic:${topic}`),
      // With Redis, the function has no database for retries, and so no queue.
      ...(redis && { ...redis, STORE: 'redis', TASK_QUEUES: undefined }),
    };
    return [{ kind: 'dedup', ...dedup, isActive, settings }, last];
  };
  const settings = {
    ...subscriber(delay.name),
    TASK_QUEUES: localQueue(project, delay.name),
    FINAL_TOPIC: finalTopicOf(routes),
    TARGET_TOPICS: targetsOf(routes).join(),
  };
  return [{ kind: 'delay', ...delay, isActive: true, settings }, ...routes.flatMap(ofRoute)];
}

export const appEngineSettings = ({ project, routes }: Deployment): Environment => ({
  ...settingsOf(project, delay.name),
  TASK_QUEUES: releasedQueuesOf(project).join(),
  FINAL_TOPIC: finalTopicOf(routes),
});

/** @param origin the server that hosts each function at `/NAME` */
export function resourcesOf(deployment: Deployment, origin: string): Resources {
  const { project, routes } = deployment;
  const functions = functionsOf(deployment);
  const subscriptions = functions.flatMap(({ kind, name, topic, settings }) => [
    {
      name: `${name}-dead-letter`,
      topic: `${name}-dead-letter`,
      ackDeadlineSeconds: 60,
      messageRetentionDuration: `${longestRetentionSeconds}s`,
      expirationPolicy: {},
    },
    {
      name,
      topic,
      pushConfig: {
        pushEndpoint: `${origin}/${name}/`,
        // A function without a database does not register, so the tools know it by this account.
        ...(settings.REDIS_URL && {
          oidcToken: { serviceAccountEmail: `${name}-invoker@${project}.iam.gserviceaccount.com` },
        }),
      },
      enableMessageOrdering: kind !== 'delay',
      ackDeadlineSeconds: ackDeadlinesSeconds[kind],
      messageRetentionDuration: `${retentionSecondsOf(kind)}s`,
      expirationPolicy: {},
      retryPolicy: { minimumBackoff: '1s', maximumBackoff: '10s' },
      // The key stays without a value, which removes the policy of a route in an older data folder.
      deadLetterPolicy:
        kind === 'route'
          ? undefined
          : { deadLetterTopic: deadLetterTopicOf(project, name), maxDeliveryAttempts: maxAttempts },
    },
  ]);
  // Purge the tasks that an earlier `dev` left in the retry queues, because they call its old port.
  // Such tasks only wake a function and hold no message, and the periodic sweep creates new ones.
  const retryQueues = functions.flatMap(({ kind, settings: { TASK_QUEUES: name } }) =>
    name && kind !== 'delay' ? { name, purge: true } : [],
  );
  return {
    topics: [finalTopicOf(routes)],
    subscriptions,
    queues: [...retryQueues, ...releasedQueuesOf(project).map((name) => ({ name }))],
  };
}
