import { requestSecondsFor } from '../../functions/decide-sink-timeouts.ts';
import { routeDefaults } from '../runtime/config/settings.ts';
import { longestRetentionSeconds } from '../shared/backends/google/safe-resources.ts';
import type { Environment } from '../shared/core/options.ts';
import { delayOptions } from '../shared/delay/options.ts';
import type { Route } from './decide-names.ts';
import { localQueue, type Resources } from './resources.ts';

// This file gives `dev` the resources and settings that the Terraform module deploys for routes and
// the delay function, but with shorter waits.

export const project = 'local';
export const delay = { name: 'ptk-delay', topic: 'ptk-delayed' } as const;
/** The number of pushes that a function handles concurrently. */
export const concurrency = 20;
export const tickMs = 5_000;

const defaultFinalTopic = 'ptk-final';
const leaseMs = 10_000;
const maxAttempts = 100;
const retentionSeconds = 604_800;
const ackDeadlineSeconds = requestSecondsFor(Number(routeDefaults.SINK_TIMEOUT_MS));

const delayQueue = localQueue(project, delay.name);
/**
 * The queues whose delayed messages `dev` publishes when they are due. Includes the default queue
 * of `connect`, because a program that uses `connect` may exit before its messages are due.
 */
export const releasedQueues = [delayQueue, localQueue(project, 'ptk')];

const retryQueueOf = (name: string) => localQueue(project, `${name}-retries`);
const deadLetterTopicOf = (name: string) => `projects/${project}/topics/${name}-dead-letter`;

/** Settings that shorten all leases to `ms`, so that the work of a killed process resumes soon. */
export const shortLeases = (ms: number) => ({
  DEDUP_LEASE_MS: String(ms),
  FIFO_LEASE_MS: String(ms),
  FIFO_SWEEP_AFTER_MS: String(ms),
  OUTBOX_RELAY_LEASE_MS: String(ms),
});

const settingsOf = (name: string) => ({
  ...shortLeases(leaseMs),
  DELAY_LEASE_MS: String(delayOptions.leaseMs.min),
  DEAD_LETTER_TOPIC: deadLetterTopicOf(name),
  // A long timeout, because all deployables start at once and share a process with the emulator.
  PROBE_TIMEOUT_MS: '60000',
});

export const routeSettings = ({ name, url }: Route): Environment => ({
  ...settingsOf(name),
  K_SERVICE: name,
  SUBSCRIPTION: name,
  CONSUMER: name,
  SINK: url,
  SINK_CONCURRENCY: String(concurrency),
  TASK_QUEUES: retryQueueOf(name),
  DEDUP_TTL_SECONDS: String(retentionSeconds + longestRetentionSeconds + 86_400),
  ERROR_DETAILS: 'on',
});

const targetsOf = (routes: readonly Route[]) =>
  routes.flatMap(({ topic }) => (topic === delay.topic ? [] : topic));

/**
 * The topic for delayed messages that name none in the attribute `ptk-target`. Prefers a topic of a
 * `--route` flag, because any other topic has no subscription and would drop the messages.
 */
export function finalTopicOf(routes: readonly Route[]): string {
  const targets = targetsOf(routes.filter(({ isActive }) => isActive));
  const [first = defaultFinalTopic] = targets;
  return targets.includes(defaultFinalTopic) ? defaultFinalTopic : first;
}

export const delaySettings = (routes: readonly Route[]): Environment => ({
  ...settingsOf(delay.name),
  K_SERVICE: delay.name,
  SUBSCRIPTION: delay.name,
  TASK_QUEUES: delayQueue,
  FINAL_TOPIC: finalTopicOf(routes),
  TARGET_TOPICS: targetsOf(routes).join(),
});

export const appEngineSettings = (routes: readonly Route[]): Environment => ({
  ...settingsOf(delay.name),
  TASK_QUEUES: releasedQueues.join(),
  FINAL_TOPIC: finalTopicOf(routes),
});

/** @param origin the server that hosts each function at `/NAME` */
export function resourcesOf(routes: readonly Route[], origin: string): Resources {
  const subscriptions = [delay, ...routes].flatMap(({ name, topic }) => [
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
      pushConfig: { pushEndpoint: `${origin}/${name}/` },
      enableMessageOrdering: name !== delay.name,
      ackDeadlineSeconds: name === delay.name ? 60 : ackDeadlineSeconds,
      messageRetentionDuration: `${retentionSeconds}s`,
      expirationPolicy: {},
      retryPolicy: { minimumBackoff: '1s', maximumBackoff: '10s' },
      deadLetterPolicy: {
        deadLetterTopic: deadLetterTopicOf(name),
        maxDeliveryAttempts: maxAttempts,
      },
    },
  ]);
  // Purge the tasks that an earlier `dev` left in the retry queues, because they call its old port.
  // Such tasks only wake a function and hold no message, and the periodic sweep creates new ones.
  const retryQueues = routes.map(({ name }) => ({ name: retryQueueOf(name), purge: true }));
  return {
    topics: [finalTopicOf(routes)],
    subscriptions,
    queues: [...retryQueues, ...releasedQueues.map((name) => ({ name }))],
  };
}
