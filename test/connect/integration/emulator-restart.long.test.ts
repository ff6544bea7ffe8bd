import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openToolkit } from '../../../src/connect/open.ts';
import { manualTime, startEmulator } from '../../../src/entry/emulator.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import { databaseOptions } from '../../support/databases/database-under-test.ts';
import { connections, recorder } from '../../support/setups/connected.ts';
import { stretchSystemTimeouts } from '../../support/time/patient-system.ts';

const time = manualTime();
const { connectedAnew, emulator, backlog } = connections({ time });

test.each(['empty', 'from its data folder'])(
  'after its emulator has restarted %s, an app publishes, subscribes and delays again',
  async (how) => {
    stretchSystemTimeouts();
    const dataDir = mkdtempSync(join(tmpdir(), 'ptk-restart-'));
    onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
    // Avoids port 0: the operating system could give such a port to another process while the
    // emulator is down.
    const ports = {
      pubsub: await freePort(),
      firestore: await freePort(),
      tasks: await freePort(),
    };
    const start = () => startEmulator({ ports, ...(how !== 'empty' && { dataDir }) });
    let emulator = await start();
    const projectId = newProjectId();
    const ptk = await openToolkit(
      { projectId, log: silentLog, ...databaseOptions(projectId) },
      emulator.env,
    );
    onTestFinished(() => ptk.close().then(() => emulator.close()));
    const { got, handle, until } = recorder();
    await ptk.subscribe('billing', handle, { topic: 'orders' });
    const send = async (when: string) => {
      await ptk.publish('orders', { text: `${when} plain` });
      await ptk.publish('orders', { text: `${when} in order`, stream: 'order-17' });
      await ptk.publish('orders', { text: `${when} delayed`, delayMs: 1 });
    };
    await send('before');
    await until(3);

    await emulator.close();
    emulator = await start();
    await send('after');
    await expect
      .poll(() => got.filter((text) => text.startsWith('after')).sort())
      .toEqual(['after delayed', 'after in order', 'after plain']);
  },
);

test('a publish that is under way while its topic is created again reaches the subscription', async () => {
  const ptk = await connectedAnew();
  const { got, handle } = recorder();
  await ptk.subscribe('billing', handle, { topic: 'orders' });
  const { faults } = emulator();
  const slow = (rpc: string, delayMs: number) =>
    onTestFinished(faults.add({ kind: 'slow-call', rpc, delayMs, times: 1 }));
  const isSlowed = () => expect.poll(() => faults.rules()).toEqual([]);
  slow('Publisher.Publish', 1_000);
  const published = ptk.publish('orders', { text: 'under way' });
  await isSlowed();
  slow('Subscriber.CreateSubscription', 2_000);
  await ptk.pubsub.topic('orders').delete();
  await ptk.pubsub.subscription('billing').delete();
  await isSlowed();
  await time.advance(1_000);
  await time.advance(1_000);
  await published;
  // The message may still be in the backlog, because the subscriber reconnects only after a random
  // back-off.
  await expect.poll(() => got.length + backlog('billing')).toBeGreaterThan(0);
});

test('a topic that is gone is not created again without create', async () => {
  const ptk = await connectedAnew({ create: false });
  const [topic] = await ptk.pubsub.createTopic('orders');
  await ptk.publish('orders', { text: 'a' });
  await topic.delete();
  await expect(ptk.publish('orders', { text: 'b' })).rejects.toThrow('orders');
  expect(await topic.exists()).toEqual([false]);
});
