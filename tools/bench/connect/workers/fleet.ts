import {
  type PostgresServer,
  startPostgresServer,
} from '../../../scripts/servers/postgres-server.ts';
import { slowLink, slowUrl } from '../slow-link.ts';
import { startChild } from './child.ts';
import type { EmulatorApi } from './emulator-process.ts';
import type { Servers } from './instance.ts';
import type { WorkerApi } from './worker-process.ts';

export const stores = ['Firestore', 'Postgres'] as const;
export type Store = (typeof stores)[number];
export type Fleet = Awaited<ReturnType<typeof startFleet>>;

export const fleetSize = 4;

/** The worker processes and their servers, which all rows share. */
export async function startFleet() {
  const [emulator, ...workers] = await Promise.all([
    startChild<EmulatorApi>(new URL('emulator-process.ts', import.meta.url)),
    ...Array.from({ length: fleetSize }, () =>
      startChild<WorkerApi>(new URL('worker-process.ts', import.meta.url)),
    ),
  ]);
  const { pubsub, firestore } = await emulator.call('addresses');
  let postgres: PostgresServer | undefined;
  return {
    billed: () => emulator.call('billed'),

    /** The least recently used workers, so that all stay equally warm. */
    nextWorkers(count: number) {
      const next = workers.splice(0, count);
      workers.push(...next);
      return next;
    },

    async serversOf(store: Store, latencyMs: number): Promise<Servers> {
      const google = {
        pubsub: await slowLink(pubsub, latencyMs),
        firestore: await slowLink(firestore, latencyMs),
      };
      if (store === 'Firestore') return google;
      postgres ??= await startPostgresServer({ durable: true, settings: { max_connections: 200 } });
      return { ...google, postgresUrl: await slowUrl(postgres.url, latencyMs) };
    },

    async stop() {
      await Promise.all([...workers, emulator].map((child) => child.stop()));
      await postgres?.stop();
    },
  };
}
