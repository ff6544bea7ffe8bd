import { expect, onTestFinished, test } from 'vitest';
import { configOf } from '../../../src/runtime/config/config.ts';
import { openRuntime } from '../../../src/runtime/open.ts';
import { loadFirestore } from '../../../src/shared/backends/firestore/open.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { forEmulator } from '../../../src/shared/backends/google/grpc.ts';
import { openRedis } from '../../../src/shared/backends/redis/open.ts';
import { redisRecordStore } from '../../../src/shared/backends/redis/records.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { newKeyPrefix, newProjectId } from '../../support/data/unique-names.ts';
import { patientSystem, stretchSystemTimeouts } from '../../support/time/patient-system.ts';
import { behindNetworks, isAnsweredAgain, url } from '../support/silent-connection-suite.ts';

const ways = await behindNetworks(['redis', 'cluster', 'firestore', 'pubsub']);

/** Takes 16 s: the timeouts of these clients run on real timers that a test cannot set. */
test('the clients of deployables replace a silent connection', async () => {
  // These clients talk to an emulator, and by default would ping an emulator only after minutes.
  const settings = { ...forEmulator };
  Object.assign(forEmulator, { 'grpc.keepalive_time_ms': 1_000 });
  onTestFinished(() => void Object.assign(forEmulator, settings));
  const projectId = newProjectId();
  const config = configOf('redrive', {
    GOOGLE_CLOUD_PROJECT: projectId,
    PUBSUB_EMULATOR_HOST: `127.0.0.1:${ways.pubsub.port}`,
  });
  const connectRedis = async (name: 'redis' | 'cluster') => {
    const { client, connect } = await openRedis(
      { url: url(name), caFile: '', isCluster: name === 'cluster' },
      silentLog,
    );
    await connect();
    return client;
  };
  const restoreTimeouts = stretchSystemTimeouts();
  const runtime = openRuntime(config, { log: silentLog });
  const [pubsub, { publisher }] = [await runtime.pubsub(), runtime];
  const db = (await loadFirestore(false))({
    projectId,
    databaseId: '(default)',
    emulatorHost: `127.0.0.1:${ways.firestore.port}`,
  });
  const [single, cluster] = await Promise.all([
    connectRedis('redis'),
    connectRedis('cluster'),
    db.doc('a/b').get(),
    pubsub.createTopic('orders'),
  ]);
  restoreTimeouts();
  onTestFinished(async () => {
    single.destroy();
    cluster.destroy();
    await Promise.all([db.terminate(), pubsub.close()]);
  });

  // A Redis store keeps writing to a silent connection for 6 s. The socket's idle timeout starts
  // only after that.
  const idleMs = 8_000;
  expect(single).toHaveProperty('options.socket.socketTimeout', idleMs);
  expect(cluster).toHaveProperty('_options.defaults.socket.socketTimeout', idleMs);

  const prefix = newKeyPrefix();
  await Promise.all([
    isAnsweredAgain(() => redisRecordStore(single, prefix).get('c~k'), 'redis'),
    isAnsweredAgain(() => redisRecordStore(cluster, prefix).get('c~k'), 'cluster'),
    isAnsweredAgain(
      () => firestoreRecordStore(db, patientSystem.clock, 'shell').get('k'),
      'firestore',
    ),
    isAnsweredAgain(
      () => publisher.publish('orders', [{ data: Buffer.from('17'), attributes: {} }]),
      'pubsub',
    ),
  ]);
});
