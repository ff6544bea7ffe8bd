import type { PubSub } from 'pubsub-oldest';
import { rejectedDeadLetters, system } from 'pubsub-toolkit';
import { pubsubPublisher } from 'pubsub-toolkit/pubsub';
import { startPull } from 'pubsub-toolkit/pull';
import { subscriptionOf } from 'pubsub-toolkit/subscription';
import { cloudTasksScheduler } from 'pubsub-toolkit/tasks';
import type { CloudTasksClient } from 'tasks-oldest';

/**
 * Never run; `npm run types` checks that the package accepts clients of a version other than its
 * own, as may happen in a workspace.
 */
export async function useClients(pubsub: PubSub, client: CloudTasksClient) {
  const subscription = pubsub.subscription('orders');
  const log = console;
  return {
    publisher: pubsubPublisher(pubsub),
    facts: await subscriptionOf(subscription),
    pull: startPull({
      subscription,
      handle: async () => ({ kind: 'ack', reason: 'processed' }),
      deadLetters: rejectedDeadLetters(log),
      system,
      log,
    }),
    scheduler: cloudTasksScheduler({ client, release: {}, system }),
  };
}
