import { minute, type Setup } from '../scenarios/basic/plan.ts';

export const projectId = 'shop';
export const consumer = 'billing';
const project = `projects/${projectId}`;
export const topics = {
  orders: `${project}/topics/orders`,
  delayed: `${project}/topics/delayed`,
  dead: `${project}/topics/dead`,
};
export const subscriptions = {
  billing: `${project}/subscriptions/billing`,
  /** Takes the messages without a stream, where `Setup.splitsPlain` is set. */
  plain: `${project}/subscriptions/billing-plain`,
  delay: `${project}/subscriptions/delay`,
};
export const queue = `${project}/locations/europe-west1/queues/delays`;

/** Shorter than the defaults, so that all three elapse within a run. */
export const gapTimeoutMs = 2 * minute;
export const maxRunMs = 10 * minute;
export const maxExtensionMs = 12 * minute;

/** The variables that every program of the service gets. */
export const environment = {
  GOOGLE_CLOUD_PROJECT: projectId,
  DEAD_LETTER_TOPIC: 'dead',
  TASK_QUEUES: queue,
  FINAL_TOPIC: 'orders',
};

/**
 * The variables that say where dedup keys are kept. The simulated Redis is a port, so nothing
 * connects to the URL.
 */
export const keysIn = (store: Setup['store']) => ({
  STORE: store,
  ...(store !== 'firestore' && { REDIS_URL: 'redis://simulated' }),
});

/**
 * Billing's own variables. A transaction records its message in Firestore, wherever other keys are
 * kept.
 */
export const billingEnvironment = ({ transaction, store }: Setup) => ({
  ...environment,
  ...keysIn(transaction ? 'firestore' : store),
  CONSUMER: consumer,
});

export const billingSubscriptions = ({ splitsPlain }: Setup): readonly string[] =>
  splitsPlain ? [subscriptions.billing, subscriptions.plain] : [subscriptions.billing];

/**
 * A dedup layer that counts attempts writes a record for each run, so compact streams count
 * attempts in their cursor instead.
 */
export const dedupAttemptsOf = ({ isCompact, maxAttempts }: Setup, subscription: string): number =>
  isCompact && subscription === subscriptions.billing ? 0 : maxAttempts;
