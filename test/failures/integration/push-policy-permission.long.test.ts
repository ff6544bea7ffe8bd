import { expect, onTestFinished, test } from 'vitest';
import { manualTime, startEmulator } from '../../../src/entry/emulator.ts';
import { connect, type Receiver } from '../../../src/entry/index.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { served } from '../../support/clients/pushes.ts';

test.each([
  ['only stores its dead letter', undefined, 'dead', []],
  ['uses its configured topic', 'configured', 'configured', ['attempts']],
])(
  "a receiver that may not publish to its policy's topic %s",
  async (_, deadLetterTopic, destination, copies) => {
    const emulator = await startEmulator({ time: manualTime(), strict: true });
    onTestFinished(() => emulator.close());
    const log = silentLog;
    const admin = await connect({ projectId: 'shop', emulator, log });
    onTestFinished(() => admin.close());
    let receiver: Receiver | undefined;
    const pushEndpoint = await served((...call) => receiver?.listener(...call));
    for (const name of ['orders', 'dead', 'configured']) await admin.pubsub.createTopic(name);
    await admin.pubsub.createSubscription(destination, destination);
    await admin.pubsub.createSubscription('orders', 'crm', {
      pushConfig: { pushEndpoint },
      ackDeadlineSeconds: 60,
      retryPolicy: { minimumBackoff: { seconds: 10 }, maximumBackoff: { seconds: 10 } },
      deadLetterPolicy: { deadLetterTopic: 'projects/shop/topics/dead', maxDeliveryAttempts: 5 },
    });
    const roles = ['datastore.user', 'pubsub.viewer', 'cloudtasks.admin', 'iam.serviceAccountUser'];
    const { env } = await emulator.account('crm@shop.iam.gserviceaccount.com', [
      ...roles.map((role) => ({ role: `roles/${role}` })),
      { role: 'roles/pubsub.publisher', on: 'projects/shop/topics/configured' },
    ]);
    const asAccount = { ...emulator, env: { ...emulator.env, ...env } };
    const ptk = await connect({
      projectId: 'shop',
      emulator: asAccount,
      log,
      cpu: 'requests',
      deadLetterTopic,
    });
    onTestFinished(() => ptk.close());
    receiver = await ptk.receive('crm', () => Promise.reject(new Error('down')), {
      token: 'platform',
      retry: { attempts: 6 },
    });

    await admin.publish('orders', { key: 'a', text: 'a' });
    for (let step = 0; step < 6; step++) await emulator.time.advance(60_000);
    const letters = emulator.pubsub.messages(`projects/shop/subscriptions/${destination}`);
    expect(letters.map(({ message }) => message.attributes['ptk-dead-reason'])).toEqual(copies);
    expect(await Array.fromAsync(ptk.deadLetters.list())).toMatchObject([{ attempts: 6 }]);
    expect(await ptk.retryNow('crm', 'a')).toMatchObject({ reason: 'dead-letter' });
  },
);
