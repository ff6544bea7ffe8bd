// The settings with which a subscription or a queue loses no message: as fields for Google's
// clients, and as the same flags for `gcloud`. `create: true`, error messages and `doctor` all take
// them from here.

import type { TaskEndpoint } from '../../core/ports.ts';

type Seconds = { readonly seconds: number };

export type SubscriptionSettings = {
  readonly retryPolicy?: { readonly minimumBackoff: Seconds; readonly maximumBackoff: Seconds };
  /**
   * Without a `ttl` the subscription never expires. By default Pub/Sub deletes it after 31 idle
   * days.
   */
  readonly expirationPolicy: { readonly ttl?: Seconds };
  readonly messageRetentionDuration?: Seconds;
  readonly enableMessageOrdering?: boolean;
  readonly ackDeadlineSeconds?: number;
  readonly pushConfig?: ReturnType<typeof pushConfigOf>;
};

/** The same fields in a task and in a push configuration. */
export const oidcFieldsOf = ({ token }: TaskEndpoint) =>
  token ? { oidcToken: { serviceAccountEmail: token.account, audience: token.audience } } : {};

export const pushConfigOf = (endpoint: TaskEndpoint) => ({
  pushEndpoint: endpoint.url,
  ...oidcFieldsOf(endpoint),
});

/**
 * A request begins new work for 30 s, and Pub/Sub ends it at the ack deadline, which is 10 s by
 * default.
 */
export const pushDeadline = { fields: { ackDeadlineSeconds: 60 }, flags: '--ack-deadline=60' };

/** The longest that Pub/Sub retains a message: 31 days. */
export const longestRetentionSeconds = 2_678_400;

/**
 * Without a retry policy a nacked message is redelivered at once, and uses up its attempts in
 * seconds.
 */
export const safeRetries = (minimumSeconds: number) => ({
  fields: {
    retryPolicy: { minimumBackoff: { seconds: minimumSeconds }, maximumBackoff: { seconds: 600 } },
  },
  flags: `--min-retry-delay=${minimumSeconds}s --max-retry-delay=600s`,
});

export const noExpiry = { fields: { expirationPolicy: {} }, flags: '--expiration-period=never' };

/** Without it Pub/Sub ignores ordering keys, and it cannot be enabled later. */
export const ordering = {
  fields: { enableMessageOrdering: true },
  flags: '--enable-message-ordering',
};

/** What a subscription is for. */
export type SubscriptionUse = 'subscriber' | 'unordered' | 'deadLetters';

/**
 * Dead letters wait for an operator, so their subscription has the maximum retention. It has no
 * retry policy, because the back-off would hide each dead letter after it is inspected, and no
 * ordering, which would hide all but the first of an ordering key. `unordered` is for the delay
 * function, and for a consumer that nacks early messages, which would block their predecessors.
 */
export function safeSubscription(
  use: SubscriptionUse,
  minimumSeconds = 1,
): { fields: SubscriptionSettings; flags: string } {
  if (use === 'deadLetters')
    return {
      fields: {
        ...noExpiry.fields,
        messageRetentionDuration: { seconds: longestRetentionSeconds },
      },
      flags: `${noExpiry.flags} --message-retention-duration=31d`,
    };
  const retries = safeRetries(minimumSeconds);
  const fields = { ...retries.fields, ...noExpiry.fields };
  const flags = `${retries.flags} ${noExpiry.flags}`;
  return use === 'unordered'
    ? { fields, flags }
    : { fields: { ...fields, ...ordering.fields }, flags: `${flags} ${ordering.flags}` };
}

/**
 * The back-off of Terraform's queues, and no limit. By default a queue drops a task after 100
 * attempts.
 */
export const safeQueue = {
  fields: {
    retryConfig: {
      maxAttempts: -1,
      maxRetryDuration: { seconds: 0 },
      minBackoff: { seconds: 1 },
      maxBackoff: { seconds: 300 },
      maxDoublings: 8,
    },
  },
  flags:
    '--max-attempts=-1 --max-retry-duration=0s --min-backoff=1s --max-backoff=300s --max-doublings=8',
};

/**
 * After how many attempts a queue drops a task, from the response of `getQueue`; `undefined` if it
 * never does.
 */
export function attemptLimitOf(response: unknown): number | undefined {
  const maxAttempts: unknown = Object(response)[0]?.retryConfig?.maxAttempts;
  return typeof maxAttempts === 'number' && maxAttempts > 0 ? maxAttempts : undefined;
}

/** How many tasks a queue dispatches concurrently, from the response of `getQueue`. */
export function dispatchLimitOf(response: unknown): number | undefined {
  const limit: unknown = Object(response)[0]?.rateLimits?.maxConcurrentDispatches;
  return typeof limit === 'number' && limit > 0 ? limit : undefined;
}
