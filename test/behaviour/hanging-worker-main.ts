/**
 * The program of `startHangingWorker`. It prints `ready`, with its URL if it receives pushes, and
 * `started NAMES` for each handler call.
 */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Emulator, manualTime, startEmulator } from '../../src/entry/emulator.ts';
import {
  type ConnectOptions,
  connect,
  type Delivered,
  type SubscribeOptions,
} from '../../src/entry/index.ts';
import { inManualTime } from './redis-time.ts';
import type { Store } from './stores.ts';

export type Settings = {
  readonly projectId: string;
  readonly queues: readonly string[];
  readonly env: Emulator['env'];
  readonly nowMs: number;
  readonly address: Store['address'];
  readonly poolSize: number;
  readonly subscription: string;
  readonly endpoint: string | undefined;
  readonly options: SubscribeOptions;
};

const {
  projectId,
  queues,
  env,
  nowMs,
  address,
  poolSize,
  subscription,
  endpoint,
  options,
}: Settings = JSON.parse(String(process.argv[2]));
const time = manualTime(nowMs);

async function storeOptions(): Promise<ConnectOptions> {
  if (address.redis) {
    const { connectedRedis } = await import('../support/databases/redis-client.ts');
    return {
      redis: inManualTime(await connectedRedis(address.redis.url), time),
      deadLetterTopic: address.redis.deadLetterTopic,
    };
  }
  if (!address.postgres) return {};
  const [{ Pool }, { postgres }] = await Promise.all([
    import('pg'),
    import('../../src/entry/postgres.ts'),
  ]);
  const { url, schema } = address.postgres;
  return {
    database: postgres(new Pool({ connectionString: url, max: poolSize }), { schema }) as never,
  };
}

function handle(input: Delivered | Delivered[]): Promise<never> {
  console.log('started', ...[input].flat().map(({ attributes }) => attributes.name));
  return new Promise(() => {});
}

// This emulator only supplies the clock: `env` points the clients at the emulator of the test.
const emulator = { ...(await startEmulator({ time })), env };
const ptk = await connect({ projectId, queues, emulator, relay: false, ...(await storeOptions()) });
if (endpoint === undefined) {
  await ptk.subscribe(subscription, handle, options);
  console.log('ready');
} else {
  const server = createServer(
    (await ptk.receive(subscription, handle, { ...options, endpoint, token: 'platform' })).listener,
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  console.log('ready', `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
}
