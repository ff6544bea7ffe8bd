import { expect, onTestFinished, test, vi } from 'vitest';
import type { ConnectOptions } from '../../../src/connect/api.ts';
import { startEmulator } from '../../../src/entry/emulator.ts';
import { connect } from '../../../src/entry/index.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { tasksClient } from '../../support/setups/emulator-tasks.ts';
import { hangMs } from '../../support/time/until.ts';

const queueOf = (name: string) => `projects/shop/locations/local/queues/${name}`;
const roles = ['datastore.user', 'pubsub.subscriber', 'pubsub.viewer', 'cloudtasks.admin'];

test.each([
  ['without the role leaves it pending', [], 'pending', 1],
  ['with the role publishes it', ['pubsub.publisher'], 'fired', 0],
  ['records the failure if the topic is gone', ['pubsub.publisher'], 'releasing', 0],
])("if a message's task is late, another service %s", async (_, more, state, warningCount) => {
  const emulator = await startEmulator({ strict: true });
  onTestFinished(() => emulator.close());
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (_: object, text: string) => void warnings.push(text) };
  const open = async (options: ConnectOptions) => {
    const ptk = await connect({ projectId: 'shop', emulator, log, ...options });
    onTestFinished(() => ptk.close());
    return ptk;
  };
  const setUp = await open({});
  for (const name of ['reports', 'parcels']) await setUp.subscribe(name, () => {});
  await setUp.close();
  const owner = await open({ queues: [queueOf('own')], relay: false });
  await owner.publish('reports', { id: 'a', text: 'a', delayMs: 3_600_000 });
  const tasks = tasksClient(emulator.tasks.address);
  await tasks.pauseQueue({ name: queueOf('own') }).finally(() => tasks.close());
  await owner.delays.reschedule('a', { delayMs: 100 });
  if (state === 'releasing') await owner.pubsub.topic('reports').delete();

  const bindings = [...roles, ...more].map((role) => ({ role: `roles/${role}` }));
  const { env } = await emulator.account('other@shop.iam.gserviceaccount.com', bindings);
  const queues = [queueOf('other')];
  const other = await open({ emulator: { ...emulator, env }, queues, create: false });
  await other.subscribe('parcels', () => {});
  const seen = async () => [
    (await owner.delays.get('a'))?.state,
    warnings.filter((text) => text.includes('may not publish')).length,
  ];
  await vi.waitFor(async () => expect(await seen()).toEqual([state, warningCount]), {
    timeout: hangMs,
  });
});
