import { join } from 'node:path';
import pg from 'pg';
import { startPostgresServer } from '../../scripts/servers/postgres-server.ts';
import { startOurs } from '../emulator/servers.ts';
import { project, samplesOf, storeSamples } from './incident.ts';
import { multiplyInFirestore } from './multiply-firestore.ts';
import { multiplyInPostgres } from './multiply-postgres.ts';
import type { Stage } from './timing.ts';

export type Setup = {
  readonly store: string;
  readonly streams: number;
  readonly limitMs: number;
};

/** Starts the servers, and fills the database with the records of the version in `folder`. */
export async function openStage(
  folder: string,
  { store, streams, limitMs }: Setup,
): Promise<Stage & AsyncDisposable> {
  await using servers = new AsyncDisposableStack();
  const indexes = join(folder, 'terraform/firestore.indexes.json');
  const emulator = await startOurs(['--max-old-space-size=8000'], ['--firestore-indexes', indexes]);
  servers.defer(emulator.stop);
  const postgres =
    store === 'postgres'
      ? await startPostgresServer({ settings: { max_wal_size: '4GB' } })
      : undefined;
  if (postgres) servers.defer(postgres.stop);
  const emulators = {
    PUBSUB_EMULATOR_HOST: emulator.addresses.pubsub,
    FIRESTORE_EMULATOR_HOST: emulator.addresses.firestore,
    CLOUD_TASKS_EMULATOR_HOST: emulator.addresses.tasks,
  };
  Object.assign(process.env, emulators);
  await storeSamples(folder, postgres?.url);
  const samples = samplesOf(streams);
  await (postgres ? multiplyInPostgres(postgres.url, samples) : multiplyInFirestore(samples));
  const kept = servers.move();
  return {
    cli: join(folder, 'dist/src/cli/main.js'),
    environment: {
      ...emulators,
      METADATA_SERVER_DETECTION: 'none',
      GOOGLE_CLOUD_PROJECT: project,
      ...(postgres && { DATABASE_URL: postgres.url }),
    },
    limitMs,
    async endStatements() {
      if (!postgres) return;
      const client = new pg.Client(postgres.url);
      await client.connect();
      await client.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()`);
      await client.end();
    },
    [Symbol.asyncDispose]: () => kept.disposeAsync(),
  };
}
