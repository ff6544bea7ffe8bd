import { expect, onTestFinished, test } from 'vitest';
import { connectFirestore, connectPublisher } from '../../src/runtime/clients.ts';
import { connectRedis } from '../../src/runtime/dedup-store.ts';
import { readSettings } from '../../src/runtime/settings.ts';
import { firestoreRecordStore } from '../../src/shared/firestore/records.ts';
import { keepalive } from '../../src/shared/google/grpc.ts';
import { redisRecordStore } from '../../src/shared/redis/records.ts';
import { silentLog } from '../../src/testing/doubles.ts';
import { patientSystem, stretchSystemTimeouts } from '../support/patient-system.ts';
import { newKeyPrefix, newProjectId } from '../support/unique-names.ts';
import { behindNetworks, isAnsweredAgain, url } from './silent-connections.ts';

const ways = await behindNetworks(['redis', 'cluster', 'firestore', 'pubsub']);

/** Takes 16 s: the keepalives of these clients run on real timers that a test cannot set. */
test('the clients of deployables replace a silent connection, and are set to do so within 20 s', async () => {
  const environment = { GOOGLE_CLOUD_PROJECT: newProjectId(), STORE: 'redis' };
  const settings = readSettings('redrive', { ...environment, REDIS_URL: url('redis') });
  const emulators = {
    FIRESTORE_EMULATOR_HOST: `127.0.0.1:${ways.firestore.port}`,
    PUBSUB_EMULATOR_HOST: `127.0.0.1:${ways.pubsub.port}`,
  };
  const restoreTimeouts = stretchSystemTimeouts();
  const { pubsub, publisher } = await connectPublisher(settings, emulators);
  const [single, cluster, db] = await Promise.all([
    connectRedis(settings, silentLog),
    connectRedis(readSettings('redrive', { ...environment, REDIS_URL: url('cluster'), REDIS_CLUSTER: 'on' }), silentLog),
    connectFirestore(settings, { environment: emulators }),
    pubsub.createTopic('orders'),
  ]);
  restoreTimeouts();
  onTestFinished(async () => {
    single.destroy();
    cluster.destroy();
    await Promise.all([db.terminate(), pubsub.close()]);
  });

  // A Redis store writes to a silent connection for 6 s more, and only then does the socket's idle time begin.
  const idleMs = 8_000;
  expect(single).toHaveProperty('options.socket.socketTimeout', idleMs);
  expect(cluster).toHaveProperty('_options.defaults.socket.socketTimeout', idleMs);
  expect(pubsub.options).toMatchObject(keepalive);
  expect(db).toMatchObject({ _settings: keepalive });
  expect(Number(keepalive['grpc.keepalive_time_ms']) + Number(keepalive['grpc.keepalive_timeout_ms'])).toBeLessThan(20_000);

  const prefix = newKeyPrefix();
  await Promise.all([
    isAnsweredAgain(() => redisRecordStore(single, prefix).get('c~k'), 'redis'),
    isAnsweredAgain(() => redisRecordStore(cluster, prefix).get('c~k'), 'cluster'),
    isAnsweredAgain(() => firestoreRecordStore(db, patientSystem.clock, 'shell').get('k'), 'firestore'),
    isAnsweredAgain(() => publisher.publish('orders', [{ data: Buffer.from('17'), attributes: {} }]), 'pubsub'),
  ]);
});
