import { createRequire } from 'node:module';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Emulator, startEmulator } from '../../src/emulator/server.ts';

const bundled = (name: string) => createRequire(import.meta.url)(`../../dist/deploy/appengine/ptk-clients/${name}.cjs`);
const projectId = 'ptk-bundled';

let emulator: Emulator;
beforeAll(async () => {
  emulator = await startEmulator();
});
afterAll(() => emulator.close());

test('Firestore answers every write of a burst for which its pool opens connections and closes them again', async () => {
  const db = new (bundled('firestore').Firestore)({ projectId, host: emulator.firestore.address, ssl: false });
  // A connection takes 100 calls at once.
  const writes = await Promise.allSettled(Array.from({ length: 350 }, (_, index) => db.doc(`burst/${index}`).create({ index })));
  expect(writes.filter(({ status }) => status === 'rejected')).toEqual([]);
  await db.terminate();
});

test('Pub/Sub and Cloud Tasks can be closed after a call', async () => {
  const pubsub = new (bundled('pubsub').PubSub)({ projectId, apiEndpoint: emulator.pubsub.address, emulatorMode: true });
  const { CloudTasksClient, grpc } = bundled('tasks');
  const [servicePath, port] = emulator.tasks.address.split(':');
  const tasks = new CloudTasksClient({ projectId, servicePath, port: Number(port), sslCreds: grpc.credentials.createInsecure() });
  await Promise.all([pubsub.getTopics(), pubsub.getSubscriptions(), tasks.listQueues({ parent: `projects/${projectId}/locations/local` })]);
  expect(await Promise.allSettled([pubsub.close(), tasks.close()])).toMatchObject([{ status: 'fulfilled' }, { status: 'fulfilled' }]);
});
