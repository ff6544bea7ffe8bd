import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/connect/connect.ts';
import { root } from '../../rules/source.ts';
import { startNode } from '../../support/processes/node-process.ts';
import { type HostOptions, startFreezingHost } from '../../support/servers/freezing-host/host.ts';
import { queue, startShopCloud, subscriptionOf, token } from '../cloud.ts';

/**
 * Sets up the manual's serverless examples as in production: no environment variable names an
 * emulator, and the process gets no CPU between requests.
 */
async function started() {
  const cloud = await startShopCloud();
  onTestFinished(cloud.close);
  const hosted = async (args: string[], env: HostOptions['env']) => {
    const host = await startFreezingHost({ args, cwd: root, maxInstances: 1, ...(env && { env }) });
    onTestFinished(host.close);
    return host;
  };
  return { cloud, hosted, shipments: () => cloud.emulator.firestore.collection('shipments') };
}

test('Cloud Run: an order is shipped once, only verified callers are answered, and SIGTERM ends the process', async () => {
  const { cloud, hosted, shipments } = await started();
  const env = (url: string) => ({
    ...cloud.env,
    TASK_QUEUES: queue,
    RELEASE_URL: url,
    RELEASE_ACCOUNT: token.account,
  });
  const host = await hosted(['examples/cloud-run.mjs'], env);
  await cloud.pushTo(`${host.url}/pubsub`);
  for (const _ of [1, 2])
    expect(
      (await fetch(`${host.url}/orders/17`, { method: 'PUT', body: '{"total":20}' })).status,
    ).toBe(204);
  await expect.poll(shipments).toEqual({ 17: { total: 20 } });
  await expect.poll(() => cloud.emulator.pubsub.backlog(subscriptionOf('shipping'))).toBe(0);
  expect(cloud.emulator.firestore.collection('ptk-retries')).toEqual({});

  for (const path of ['/pubsub', '/work']) {
    expect((await fetch(host.url + path, { method: 'POST' })).status).toBe(401);
    expect(
      (await cloud.call(host.url + path, { audience: token.audience, email: 'other@example.com' }))
        .status,
    ).toBe(403);
  }
  expect((await cloud.call(`${host.url}/tasks/release`)).status).toBe(403);
  expect(await (await cloud.call(`${host.url}/work`)).json()).toMatchObject({ failed: 0 });
  expect(await host.endAll('SIGTERM'), host.lines.join('\n')).toMatchObject([{ code: 0 }]);
});

test('Firebase: events that come out of order and twice are shipped once, and the schedule ticks', async () => {
  const { cloud, hosted, shipments } = await started();
  const framework = join(
    dirname(createRequire(import.meta.url).resolve('@google-cloud/functions-framework')),
    'main.js',
  );
  const { PUSH_AUDIENCE: _, PUSH_ACCOUNT: __, ...env } = cloud.env;
  const deployed = (name: string, type: string) =>
    hosted([framework, '--source=examples/firebase.mjs'], {
      ...env,
      GCLOUD_PROJECT: env.GOOGLE_CLOUD_PROJECT,
      FUNCTION_TARGET: name,
      FUNCTION_SIGNATURE_TYPE: type,
    });
  const host = await deployed('onOrder', 'cloudevent');
  const send = async (seq: number) => {
    const attributes = {
      'ptk-key': `step-${seq}`,
      'ptk-stream': 'order-17',
      'ptk-seq': String(seq),
      'ptk-epoch': '1',
    };
    const message = {
      messageId: `${seq}`,
      publishTime: new Date().toISOString(),
      attributes,
      data: btoa(JSON.stringify({ seq })),
    };
    const event = {
      id: `${seq}`,
      specversion: '1.0',
      type: 'google.cloud.pubsub.topic.v1.messagePublished',
      source: '//pubsub.googleapis.com/',
    };
    const headers = {
      'content-type': 'application/json',
      ...Object.fromEntries(Object.entries(event).map(([name, value]) => [`ce-${name}`, value])),
    };
    const body = JSON.stringify({
      message,
      subscription: subscriptionOf('eventarc-europe-west1-onorder-1-sub-2'),
    });
    expect(
      (await fetch(host.url, { method: 'POST', headers, body })).status,
      host.lines.join('\n'),
    ).toBe(204);
  };
  await send(2);
  expect(shipments()).toEqual({});
  for (const seq of [1, 1, 2]) await send(seq);
  expect(shipments()).toEqual({ 'step-1': { seq: 1 }, 'step-2': { seq: 2 } });
  const work = await deployed('work', 'http');
  expect((await fetch(work.url, { method: 'POST' })).status, work.lines.join('\n')).toBe(200);
});

test('a job publishes each invoice once, and ends by itself', async () => {
  const { cloud } = await started();
  await cloud.pubsub.createSubscription('orders', 'billing');
  const owner = await connect({
    projectId: cloud.env.GOOGLE_CLOUD_PROJECT,
    emulator: cloud.emulator,
    relay: false,
  });
  for (const [id, state] of Object.entries({ a: 'due', b: 'sent', c: 'due' }))
    await owner.firestore.doc(`invoices/${id}`).set({ state, total: 1 });
  await owner.close();
  for (const _ of [1, 2]) {
    const lines: string[] = [];
    const { ended } = startNode({ args: ['examples/job.mjs'], env: cloud.env, cwd: root }, (line) =>
      lines.push(line),
    );
    expect([await ended, lines]).toEqual([{ code: 0, signal: null }, []]);
    const keys = cloud.emulator.pubsub
      .messages(subscriptionOf('billing'))
      .map(({ message }) => message.attributes['ptk-key']);
    expect(new Set(keys)).toEqual(new Set(['a', 'c']));
  }
});

test('outside an emulator, receive and work need to know who may call', async () => {
  const { cloud } = await started();
  const { PUSH_AUDIENCE: _, PUSH_ACCOUNT: __, ...env } = cloud.env;
  const program = `import { connect } from 'pubsub-toolkit';
    const ptk = await connect();
    await ptk.receive('shipping', () => {}).catch((error) => console.log(error.code, error.message));
    console.log('work', (await ptk.work.fetch(new Request('http://localhost/', { method: 'POST' }))).status);
    await ptk.close();`;
  const lines: string[] = [];
  await startNode({ args: ['--input-type=module', '-e', program], env, cwd: root }, (line) =>
    lines.push(line),
  ).ended;
  expect(lines).toEqual(
    expect.arrayContaining([
      expect.stringMatching(/^INVALID_SETTINGS .*token: 'platform'/),
      'work 403',
    ]),
  );
});
