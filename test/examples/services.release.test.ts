import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { freePort, untilAnswers } from '../../tools/scripts/servers/processes.ts';
import { documentsOf, eventually, example, orders, publishTwice } from './example.ts';
import { evaluating, startProgram } from './program.ts';
import { createQueue, pushTo, token, withHeaders } from './pushes.ts';

// test/serverless/e2e/examples.release.test.ts runs these over TLS, without CPU between requests.

example('cloud-run.mjs', 'orders are shipped once, some after two failures', async (deployment) => {
  const port = String(await freePort());
  const url = `http://127.0.0.1:${port}`;
  const queue = `projects/${deployment.projectId}/locations/europe-west1/queues/later`;
  const ptk = await deployment.observer();
  await createQueue(deployment, queue);
  await pushTo(deployment, ptk, { topic: 'orders', name: 'shipping', endpoint: `${url}/pubsub` });
  const service = startProgram(deployment, ['examples/cloud-run.mjs'], {
    K_SERVICE: 'shop',
    HOST: '127.0.0.1',
    PORT: port,
    PUSH_AUDIENCE: token.audience,
    PUSH_ACCOUNT: token.account,
    TASK_QUEUES: queue,
    RELEASE_URL: url,
    RELEASE_ACCOUNT: token.account,
  });
  await untilAnswers(url);
  const placed = orders.map(({ key, json }) => [key, { ...json, flaky: json.total % 10 === 0 }]);
  const put = async ([key, json]: (typeof placed)[number]) => {
    const request = { method: 'PUT', headers: { connection: 'close' }, body: JSON.stringify(json) };
    return (await fetch(`${url}/orders/${key}`, request)).status;
  };
  for (const _ of [1, 2]) expect(await Promise.all(placed.map(put))).toEqual(placed.map(() => 204));
  await eventually(() => documentsOf(ptk, 'shipments')).toEqual(Object.fromEntries(placed));
  expect(await ptk.deadLetters.count()).toBe(0);
  await service.finish('SIGTERM');
});

example('firebase.mjs', 'events that arrive twice are shipped once', async (deployment) => {
  const framework = createRequire(import.meta.url).resolve('@google-cloud/functions-framework');
  const port = String(await freePort());
  const url = `http://127.0.0.1:${port}`;
  startProgram(
    deployment,
    [join(dirname(framework), 'main.js'), '--source=examples/firebase.mjs'],
    {
      PORT: port,
      GCLOUD_PROJECT: deployment.projectId,
      FUNCTION_TARGET: 'onOrder',
      FUNCTION_SIGNATURE_TYPE: 'cloudevent',
    },
  );
  await untilAnswers(`${url}/robots.txt`);
  const eventarc = await withHeaders(url, {
    'ce-id': '1',
    'ce-specversion': '1.0',
    'ce-type': 'google.cloud.pubsub.topic.v1.messagePublished',
    'ce-source': '//pubsub.googleapis.com/',
  });
  const ptk = await deployment.observer();
  const name = 'eventarc-europe-west1-onorder-1-sub-2';
  await pushTo(deployment, ptk, { topic: 'orders', name, endpoint: eventarc });
  await publishTwice(ptk, 'orders', orders);
  await eventually(() => documentsOf(ptk, 'shipments')).toEqual(
    Object.fromEntries(orders.map(({ key, json }) => [key, json])),
  );
  // A second run would fail, because the handler creates its document.
  expect(deployment.logged.filter((line) => line.includes('ALREADY_EXISTS'))).toEqual([]);
});

// test/package/next.release.test.ts builds this route with Next.js.
example(
  'next/app/pubsub/route.js',
  'each order is shipped once',
  async (deployment) => {
    const port = await freePort();
    const endpoint = `http://127.0.0.1:${port}`;
    const ptk = await deployment.observer();
    await pushTo(deployment, ptk, { topic: 'orders', name: 'shipping', endpoint });
    const server = `import { serve } from '@hono/node-server';
    import { POST } from './examples/next/app/pubsub/route.js';
    serve({ fetch: POST, port: ${port}, hostname: '127.0.0.1' });`;
    const caller = { PUSH_AUDIENCE: token.audience, PUSH_ACCOUNT: token.account };
    startProgram(deployment, evaluating(server), caller);
    await untilAnswers(endpoint);
    await publishTwice(ptk, 'orders', orders);
    await eventually(() => documentsOf(ptk, 'shipments')).toEqual(
      Object.fromEntries(orders.map(({ key, json }) => [key, json])),
    );
    expect(deployment.logged.filter((line) => line.includes('ALREADY_EXISTS'))).toEqual([]);
  },
  { isSearchOnly: true },
);
