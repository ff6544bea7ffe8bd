import { startEmulator } from '../../src/emulator/server.ts';
import { configOf } from '../../src/runtime/config/config.ts';
import { openRuntime } from '../../src/runtime/open.ts';
import { pause, system } from '../../src/shared/core/time.ts';
import { silentLog } from '../../src/testing/doubles.ts';
import { type Network, openNetwork } from '../../test/support/servers/network.ts';
import { startLoneNode } from '../../test/support/servers/redis-cluster.ts';
import { startRedisServer } from '../../test/support/servers/redis-server.ts';
import { type Benchmark, measureParts } from './measure/figures.ts';

const giveUpMs = 60_000;

/** Silences a client's connections, then calls every 100 ms until a call is answered. */
async function msUntilAnswered(network: Network, call: () => Promise<unknown>): Promise<number> {
  await call();
  network.silence();
  const startMs = performance.now();
  let tookMs: number | undefined;
  const answered = () => {
    tookMs ??= Math.round(performance.now() - startMs);
  };
  while (tookMs === undefined) {
    if (performance.now() - startMs > giveUpMs)
      throw new Error(`no call was answered within ${giveUpMs} ms`);
    call().then(answered, () => {});
    await pause(system.clock, 100);
  }
  return tookMs;
}

async function reconnect() {
  const [toRedis, toCluster, toFirestore, toPubsub] = await Promise.all([
    openNetwork(),
    openNetwork(),
    openNetwork(),
    openNetwork(),
  ]);
  const [emulator, redisServer, node] = await Promise.all([
    startEmulator(),
    startRedisServer(),
    startLoneNode(toCluster.port),
  ]);
  toRedis.leadTo(redisServer.port);
  toCluster.leadTo(node.port);
  toFirestore.leadTo(Number(emulator.firestore.address.split(':')[1]));
  toPubsub.leadTo(Number(emulator.pubsub.address.split(':')[1]));
  const environment = {
    FIRESTORE_EMULATOR_HOST: `127.0.0.1:${toFirestore.port}`,
    PUBSUB_EMULATOR_HOST: `127.0.0.1:${toPubsub.port}`,
  };
  const runtimeOf = ({ port }: Network, REDIS_CLUSTER = 'off') => {
    const redis = { STORE: 'redis', REDIS_URL: `redis://127.0.0.1:${port}`, REDIS_CLUSTER };
    return openRuntime(
      configOf('redrive', { ...environment, ...redis, GOOGLE_CLOUD_PROJECT: 'bench' }),
      { log: silentLog },
    );
  };
  const { records, store, pubsub, publisher } = runtimeOf(toRedis);
  const [redis, cluster, firestore] = await Promise.all([
    records(),
    runtimeOf(toCluster, 'on').records(),
    store(),
  ]);
  await (await pubsub()).createTopic('orders');
  const [redisMs, clusterMs, firestoreMs, pubsubMs] = await Promise.all([
    msUntilAnswered(toRedis, () => redis.get('c~k')),
    msUntilAnswered(toCluster, () => cluster.get('c~k')),
    msUntilAnswered(toFirestore, () => firestore.records.get('k')),
    msUntilAnswered(toPubsub, () =>
      publisher.publish('orders', [{ data: Buffer.from('17'), attributes: {} }]),
    ),
  ]);
  await Promise.all([redisServer.kill(), node.kill()]);
  return { redisMs, clusterMs, firestoreMs, pubsubMs };
}

/**
 * How long the clients of the deployables take to replace a connection that has stopped answering.
 */
export const benchmark: Benchmark = () => measureParts({ reconnect }, ['reconnect'], undefined);
