import { createClient } from 'redis';
import type { Counts, Way } from '../../../src/cli/plan/ways.ts';
import type { Time } from '../../../src/emulator/core/time.ts';
import { type Emulator, startEmulator } from '../../../src/emulator/server.ts';
import indexes from '../../../terraform/firestore.indexes.json' with { type: 'json' };
import { startRedisServer } from '../../../test/support/servers/redis-server.ts';
import type { Servers } from './programs.ts';

/** Servers that count the operations that they receive. */
export type Meters = {
  readonly emulator: Emulator;
  readonly servers: Servers;
  /** Operations since the start. */
  operations(): Counts;
  /** The operations since the start, and the amount of stored data. */
  read(): Promise<Counts>;
  close(): Promise<void>;
};

/** Statistics and the registry, which a process writes periodically and not per message. */
const statistics = /ptk[-:](duplicates|lateness|services)/;

/** The records in `ptk-relays` that are written for a start, sweep or close, and not for a message. */
const fleetRecords = ['ptk-sweeps', 'ptk-alert', 'ptk-roster'];

const withTtl = indexes.fieldOverrides.filter(
  ({ ttl, collectionGroup }) => ttl && !statistics.test(collectionGroup),
);

export async function startMeters({ store }: Way, time?: Time): Promise<Meters> {
  const emulator = await startEmulator({ firestore: { indexes }, ...(time && { time }) });
  const redis = store === 'redis' || store === 'two-tier' ? await startMonitoredRedis() : undefined;
  const { firestore, pubsub, tasks } = emulator;
  const operations = (): Counts => {
    const documents = Object.entries(firestore.usage())
      .filter(([collection]) => !statistics.test(collection))
      .flatMap(([collection, usage]) =>
        Object.entries(usage).map(([measure, count]) => [`${measure} ${collection}`, count]),
      );
    const { calls: taskCalls, dispatches } = tasks.usage();
    const counts = Object.fromEntries(documents);
    const relays = firestore.collection('ptk-relays');
    for (const id of fleetRecords)
      if (relays[id]) counts['writes ptk-relays'] -= Number(relays[id].rev);
    return {
      ...counts,
      ...pubsub.usage(),
      taskCalls,
      dispatches,
      redisCalls: redis?.calls() ?? 0,
    };
  };
  return {
    emulator,
    servers: { ...emulator.env, ...(redis && { REDIS_URL: redis.url }) },
    operations,
    async read() {
      await redis?.caughtUp();
      const stored = Object.entries(firestore.storedBytes())
        .filter(([collection]) => !statistics.test(collection))
        .map(([collection, bytes]) => [`storedBytes ${collection}`, bytes]);
      const expiring = withTtl.map(({ collectionGroup, fieldPath }) => [
        `ttlDeletes ${collectionGroup}`,
        Object.entries(firestore.collection(collectionGroup)).filter(
          ([id, fields]) => fields[fieldPath] && !fleetRecords.includes(id),
        ).length,
      ]);
      return {
        ...operations(),
        ...Object.fromEntries(expiring),
        ...Object.fromEntries(stored),
        redisBytes: (await redis?.bytes()) ?? 0,
      };
    },
    close: async () => void (await Promise.all([emulator.close(), redis?.close()])),
  };
}

/**
 * Lines of Redis MONITOR that are not counted: calls made inside a script, keep-alive pings, and
 * the commands of `caughtUp` and `bytes`.
 */
const uncountedCommand = /^\S+ \[\d+ lua\]|^\S+ \[[^\]]+\] "(ping|echo|keys|memory)"/i;

const marker = 'end-of-round';

async function startMonitoredRedis() {
  const { url, kill } = await startRedisServer();
  const [monitor, client] = await Promise.all([
    createClient({ url }).connect(),
    createClient({ url }).connect(),
  ]);
  let calls = 0;
  let onMarker = () => {};
  await monitor.monitor((line) => {
    if (line.endsWith(`"${marker}"`)) onMarker();
    if (!uncountedCommand.test(line) && !statistics.test(line)) calls += 1;
  });
  return {
    url,
    calls: () => calls,
    /**
     * MONITOR reports commands in order, so every earlier call is counted once the marker has come
     * back.
     */
    async caughtUp() {
      const { promise, resolve } = Promise.withResolvers<void>();
      onMarker = resolve;
      await Promise.all([promise, client.echo(marker)]);
    },
    async bytes() {
      const keys = (await client.keys('*')).filter((key) => !statistics.test(key));
      const sizes = await Promise.all(keys.map((key) => client.memoryUsage(key)));
      return sizes.reduce((sum: number, size) => sum + (size ?? 0), 0);
    },
    close() {
      monitor.destroy();
      client.destroy();
      return kill();
    },
  };
}
