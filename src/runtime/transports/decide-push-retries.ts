// Pub/Sub slows all pushes of a subscription for each nack. So a receiver stores and acks a failed
// message, and a duplicate of a running message, wherever something can wake it for the retry.

export type PushRetryFacts = {
  readonly isFunction: boolean;
  readonly hasDatabase: boolean;
  /** The process wakes itself. */
  readonly hasTimers: boolean;
  readonly hasQueue: boolean;
  /** Whether a task has a URL to call. */
  readonly hasEndpoint: boolean;
  /** Whether the subscription could be read, which has a function's URL. */
  readonly isRead: boolean;
};

/** @returns what the user must change for retries to be stored; `undefined` if they are stored */
export function missingForStoredRetries(facts: PushRetryFacts): string | undefined {
  const { isFunction, hasDatabase, hasTimers, hasQueue, hasEndpoint, isRead } = facts;
  if (!hasDatabase)
    return isFunction
      ? 'set STORE to firestore, two-tier or postgres, and DEDUP_MODE to another value than off'
      : "give connect a database, for example with store: 'two-tier'";
  if (!hasTimers && !hasQueue)
    return isFunction
      ? 'set TASK_QUEUES and SUBSCRIPTION (in Terraform, features.stored_retries = true)'
      : "pass queues to connect, or set TASK_QUEUES; or pass cpu: 'always' if the process always has CPU";
  if (hasTimers || hasEndpoint) return undefined;
  if (!isFunction)
    return 'pass the endpoint option to receive, or release: { url, account } to connect';
  return isRead
    ? 'use a push subscription that no Eventarc trigger manages, and restart the function if its endpoint was set later'
    : 'grant the function roles/pubsub.viewer on SUBSCRIPTION';
}
