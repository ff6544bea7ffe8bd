// Pub/Sub slows all pushes of a subscription for each nack. So a receiver stores and acks a failed
// message, and a duplicate of a running message, wherever something can wake it for the retry.

export type PushRetryFacts = {
  readonly isFunction: boolean;
  readonly hasDatabase: boolean;
  /** The process always has CPU, and wakes itself. */
  readonly hasTimers: boolean;
  readonly hasQueue: boolean;
  /** Whether a task has a URL to call. */
  readonly hasEndpoint: boolean;
  /** Whether the subscription's back-off and attempt limit are known, or replaced by `retry`. */
  readonly hasPolicy: boolean;
  /** The topic of the dead-letter policy, if only Pub/Sub could publish a dead letter. */
  readonly deniedTopic?: string | undefined;
};

/** @returns what the user must change for retries to be stored; `undefined` if they are stored */
export function missingForStoredRetries(facts: PushRetryFacts): string | undefined {
  const { isFunction, hasDatabase, hasTimers, hasQueue, hasEndpoint, hasPolicy } = facts;
  if (!hasDatabase)
    return isFunction
      ? 'set STORE to firestore, two-tier or postgres, and DEDUP_MODE to another value than off'
      : "give connect a database, for example with store: 'two-tier'";
  if (!hasTimers && !hasQueue)
    return isFunction
      ? 'set TASK_QUEUES and SUBSCRIPTION (in Terraform, features.stored_retries = true)'
      : "pass queues to connect, or set TASK_QUEUES; or pass cpu: 'always' if the process always has CPU";
  if (!hasPolicy)
    return isFunction
      ? 'grant the function roles/pubsub.viewer on SUBSCRIPTION'
      : 'grant this account roles/pubsub.viewer on the subscription, or pass the retry option to receive';
  if (!hasTimers && !hasEndpoint)
    return isFunction
      ? 'use a push subscription that no Eventarc trigger manages, and restart the function if its endpoint was set later'
      : 'pass the endpoint option to receive, or release: { url, account } to connect';
  if (facts.deniedTopic !== undefined)
    return `grant ${isFunction ? 'the function' : 'this account'} roles/pubsub.publisher on ${facts.deniedTopic}, and restart the ${isFunction ? 'function' : 'service'}`;
  return undefined;
}
