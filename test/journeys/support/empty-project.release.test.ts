import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/entry/index.ts';
import {
  pushDeadline,
  safeQueue,
  safeSubscription,
} from '../../../src/shared/backends/google/safe-resources.ts';
import { gcloudIn } from '../../../src/shared/core/gcloud.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { emptyProject } from './empty-project.ts';
import { restApi } from './gcloud/command.ts';
import { section } from './page.ts';
import { openTerminal } from './terminal.ts';

const gcloud = gcloudIn('my-project');
const topic = 'projects/my-project/topics/orders';

async function start() {
  const project = await emptyProject();
  return { ...project, ...(await openTerminal(project)) };
}

test('Firestore has no composite index, TTL policy or exemption at first', async () => {
  const { projectId, emulator } = await emptyProject();
  const ptk = await connect({ projectId, emulator, relay: false, log: silentLog });
  onTestFinished(() => ptk.close());
  const parked = ptk.firestore
    .collection('ptk-parked')
    .where('consumer', '==', 'a')
    .orderBy('dueAt');
  await expect(parked.get()).rejects.toThrow('requires an index');

  const keys = ptk.firestore.collection('ptk-dedup');
  await keys.add({ expireAt: new Date(0) });
  expect(await emulator.firestore.sweep()).toBe(0);
  expect((await keys.orderBy('expireAt').get()).size).toBe(1);
});

test('a subscription needs its topic, and gets the settings that pages and errors print', async () => {
  const { emulator, run } = await start();
  const create = section('docs/why.md', 'Why, and when you do not need it').block('sh');
  await run('export CLOUDSDK_CORE_PROJECT=my-project');
  await expect(run(create)).rejects.toThrow('NOT_FOUND');
  await run(`${gcloud.createTopic('orders')}\n${gcloud.createTopic('dead')}\n${create}`);
  await run(section('docs/recovery.md', 'Retain acked messages').block('sh'));
  await run(
    gcloud.updateSubscription('billing', safeSubscription('unordered').flags, {
      topic: 'dead',
      attempts: 7,
    }),
  );
  const url = `http://${emulator.pubsub.address}/unused`;
  const token = { account: 'push@my-project.iam.gserviceaccount.com', audience: 'shop' };
  await run(gcloud.createSubscription('shipping', 'orders', pushDeadline.flags, { url, token }));

  const { subscriptions } = await restApi(`${emulator.pubsub.address}/v1`)(
    'GET',
    'projects/my-project/subscriptions',
  );
  expect(subscriptions).toMatchObject([
    {
      topic,
      enableMessageOrdering: true,
      enableExactlyOnceDelivery: true,
      retainAckedMessages: true,
      messageRetentionDuration: '604800s',
      retryPolicy: { minimumBackoff: '1s', maximumBackoff: '600s' },
      deadLetterPolicy: { maxDeliveryAttempts: 7 },
    },
    {
      ackDeadlineSeconds: 60,
      pushConfig: {
        pushEndpoint: url,
        oidcToken: { serviceAccountEmail: token.account, audience: 'shop' },
      },
    },
  ]);
  expect(subscriptions[0].expirationPolicy).toEqual({});
});

test('a queue is missing until gcloud creates it', async () => {
  const { emulator, run } = await start();
  const name = 'projects/my-project/locations/europe-west1/queues/later';
  const read = () => restApi(`${emulator.tasks.address}/v2`)('GET', name);
  await expect(read()).rejects.toThrow('NOT_FOUND');
  await run(gcloud.createQueue(name, safeQueue.flags));
  expect(await read()).toMatchObject({ retryConfig: { maxAttempts: -1, maxBackoff: '300s' } });
});

test('a service account has only the roles that gcloud grants', async () => {
  const { emulator, run } = await start();
  const account = 'shop@my-project.iam.gserviceaccount.com';
  const call = restApi(`${(await emulator.account(account)).env.PUBSUB_EMULATOR_HOST}/v1`);
  const publish = () => call('POST', `${topic}:publish`, { messages: [{ data: btoa('a') }] });
  await run(gcloud.createTopic('orders'));
  await expect(call('GET', topic)).rejects.toThrow('PERMISSION_DENIED');
  await run(gcloud.grant('pubsub.viewer', account));
  await expect(publish()).rejects.toThrow('PERMISSION_DENIED');
  await run(gcloud.grant('pubsub.publisher', account, topic));
  expect((await publish()).messageIds).toHaveLength(1);
  expect(await call('GET', topic)).toMatchObject({ name: topic });
});

test.each([
  ['an unknown command', 'gcloud pubsub topics make orders', 'Unknown command'],
  ['an unknown flag', `${gcloud.createTopic('orders')} --fast`, "Unknown option '--fast'"],
  ['a command without a project', 'gcloud pubsub topics create orders', 'project is not set'],
  ['another project', gcloudIn('other').createTopic('orders'), 'project is other'],
  ['a placeholder', gcloud.createQueue('later', ''), '--location needs a value'],
])('gcloud refuses %s', async (_, command, error) => {
  await expect((await start()).run(command)).rejects.toThrow(error);
});
