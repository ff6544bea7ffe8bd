import { buffer } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import type { Toolkit } from '../../src/connect/api.ts';
import { safeQueue, safeSubscription } from '../../src/shared/backends/google/safe-resources.ts';
import { cloudTasksClient } from '../../src/shared/backends/google/tasks-client.ts';
import { forward } from '../../tools/scripts/servers/push-forwarder.ts';
import { type Deployment, serve } from './example.ts';

export const token = {
  audience: 'https://shop.example.com',
  account: 'push@shop.iam.gserviceaccount.com',
};

/** A URL that posts each request to the endpoint, with more headers. */
export const withHeaders = (endpoint: string, headers: Readonly<Record<string, string>>) =>
  serve((request, response) => {
    const post = async () => {
      const body = await buffer(request);
      const all = { 'content-type': 'application/json', ...headers };
      const answer = await fetch(endpoint, { method: 'POST', headers: all, body });
      response.writeHead(answer.status).end(await answer.text());
    };
    post().catch(() => response.writeHead(502).end());
  });

export const authorization = async ({ emulator }: Deployment) => ({
  authorization: `Bearer ${await emulator.identity.token({ audience: token.audience, email: token.account })}`,
});

/**
 * Creates a topic and a subscription that pushes with a token. Google's emulator sends no tokens,
 * and stops pushing after some nacks, so there the messages are pulled and posted.
 */
export async function pushTo(
  deployment: Deployment,
  { pubsub }: Toolkit,
  { topic, name, endpoint }: Readonly<Record<'topic' | 'name' | 'endpoint', string>>,
): Promise<void> {
  await pubsub.createTopic(topic);
  const settings = { ...safeSubscription('subscriber').fields, ackDeadlineSeconds: 600 };
  if (deployment.target !== 'google') {
    const oidcToken = { serviceAccountEmail: token.account, audience: token.audience };
    const pushConfig = { pushEndpoint: endpoint, oidcToken };
    await pubsub.createSubscription(topic, name, { ...settings, pushConfig });
    return;
  }
  await pubsub.createSubscription(topic, name, settings);
  const pulled = forward(
    pubsub,
    name,
    await withHeaders(endpoint, await authorization(deployment)),
  );
  onTestFinished(() => pulled.close());
}

export async function createQueue({ projectId, emulator }: Deployment, name: string) {
  const tasks = cloudTasksClient(projectId, emulator.tasks.address);
  await tasks.createQueue({
    parent: name.slice(0, name.indexOf('/queues/')),
    queue: { name, ...safeQueue.fields },
  });
  await tasks.close();
}
