import { PubSub } from '@google-cloud/pubsub';
import { startEmulator } from '../../src/console/emulator.ts';
import type { FaultPlan } from '../../src/emulator/core/faults.ts';
import type { Grant } from '../../src/emulator/iam/grants.ts';
import { cloudTasksClient } from '../../src/entry/tasks.ts';
import { safeQueue } from '../../src/shared/backends/google/safe-resources.ts';
import { startCloudFront } from '../support/servers/cloud-front/front.ts';

const projectId = 'shop-project';
const location = `projects/${projectId}/locations/europe-west1`;
const topicOf = (name: string) => `projects/${projectId}/topics/${name}`;
export const subscriptionOf = (name: string) => `projects/${projectId}/subscriptions/${name}`;
export const queue = `${location}/queues/later`;
export const token = {
  audience: 'https://shop.example.com',
  account: `push@${projectId}.iam.gserviceaccount.com`,
};

/** The roles in docs/deploying.md that a push service needs. */
const grants: readonly Grant[] = [
  { role: 'roles/datastore.user' },
  ...['orders', 'shipped'].flatMap((name) =>
    ['publisher', 'viewer'].map((role) => ({ role: `roles/pubsub.${role}`, on: topicOf(name) })),
  ),
  { role: 'roles/pubsub.viewer', on: subscriptionOf('shipping') },
  { role: 'roles/cloudtasks.enqueuer', on: queue },
  {
    role: 'roles/iam.serviceAccountUser',
    on: `projects/${projectId}/serviceAccounts/${token.account}`,
  },
];

/**
 * The emulator in production mode behind TLS, with the topics `orders` and `shipped`, a queue, and the
 * variables of a service that may use them.
 */
export async function startShopCloud(faults: FaultPlan = { seed: 1, rules: [] }) {
  const emulator = await startEmulator({ production: true, faults });
  const front = await startCloudFront(emulator, { projectId });
  const pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  const tasks = cloudTasksClient(projectId, emulator.tasks.address);
  await Promise.all(['orders', 'shipped'].map((name) => pubsub.createTopic(name)));
  await pubsub.createSubscription('shipped', 'shipped');
  await tasks.createQueue({
    parent: location,
    queue: {
      name: queue,
      retryConfig: { ...safeQueue.fields.retryConfig, maxBackoff: { seconds: 5 } },
    },
  });
  await tasks.close();
  const account = await front.account(`shop@${projectId}.iam.gserviceaccount.com`, grants);
  return {
    emulator,
    pubsub,
    env: {
      ...account,
      GOOGLE_CLOUD_PROJECT: projectId,
      HOST: '127.0.0.1',
      PUSH_AUDIENCE: token.audience,
      PUSH_ACCOUNT: token.account,
    },
    /** Creates a push subscription of `orders`. */
    pushTo: (pushEndpoint: string, name = 'shipping') =>
      pubsub.createSubscription('orders', name, {
        pushConfig: {
          pushEndpoint,
          oidcToken: { serviceAccountEmail: token.account, audience: token.audience },
        },
        retryPolicy: { minimumBackoff: { seconds: 1 }, maximumBackoff: { seconds: 5 } },
      }),
    /** Posts to the URL with an OIDC token, as Cloud Scheduler does. */
    call: async (url: string, claims = { audience: token.audience, email: token.account }) =>
      fetch(url, {
        method: 'POST',
        headers: { authorization: `Bearer ${await emulator.identity.token(claims)}` },
      }),
    async close() {
      await pubsub.close();
      await front.close();
      await emulator.close();
    },
  };
}
