import type { Transaction } from '@google-cloud/firestore';
import type pg from 'pg';
import { inject } from 'vitest';
import { type Emulator, manualTime, startEmulator } from '../../../src/entry/emulator.ts';
import { type ConnectOptions, connect, type Toolkit } from '../../../src/entry/index.ts';
import { postgres } from '../../../src/entry/postgres.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import {
  migrateSchemaOf,
  newPool,
  schemaOf,
  testPool,
} from '../../support/databases/postgres-schemas.ts';
import type { Gate } from './gate.ts';

export type DatabaseName = 'postgres' | 'firestore';

/** An empty project, in which the round trips of one way to publish or consume are measured. */
export interface Stage {
  readonly gate: Gate;
  readonly emulator: Emulator;
  readonly projectId: string;
  /** The environment variables that point a deployed function at this project and its database. */
  readonly environment: Readonly<Record<string, string>>;
  connect(options?: ConnectOptions, poolSize?: number): Promise<Toolkit>;
  /** Writes one record of application data in the given transaction. */
  write(ptk: Toolkit, transaction: unknown): Promise<unknown>;
  onClose(close: () => unknown): void;
  close(): Promise<void>;
}

export async function openStage(database: DatabaseName, gate: Gate): Promise<Stage> {
  const projectId = newProjectId();
  // The emulator's clock is an hour ahead. A function on Postgres uses the real clock, and must not
  // conclude that a stream is older than its subscription.
  const emulator = await startEmulator({ time: manualTime(Date.now() + 3_600_000) });
  const closers: (() => unknown)[] = [() => emulator.close()];
  const queue = `projects/${projectId}/locations/local/queues/ptk`;
  const schema = database === 'postgres' ? schemaOf(projectId) : undefined;
  if (schema) {
    await migrateSchemaOf(projectId);
    await testPool().query(`CREATE TABLE "${schema}".effects (id int)`);
  }
  return {
    gate,
    emulator,
    projectId,
    environment: {
      ...emulator.env,
      GOOGLE_CLOUD_PROJECT: projectId,
      TASK_QUEUES: queue,
      ...(schema && {
        STORE: 'postgres',
        DATABASE_URL: inject('postgresUrl'),
        DATABASE_SCHEMA: schema,
      }),
    },
    async connect(options, poolSize = 10) {
      const ptk = await connect({
        projectId,
        emulator,
        queues: [queue],
        log: { debug() {}, info() {}, warn: console.warn, error: console.error },
        // The cast is safe: only `write` depends on the transaction's type, which differs by
        // database.
        ...(schema && {
          database: postgres(newPool({ max: poolSize, idleTimeoutMillis: 0 }), { schema }) as never,
        }),
        ...options,
      });
      closers.push(() => ptk.close());
      return ptk;
    },
    write: async (ptk, transaction) =>
      schema
        ? (transaction as pg.PoolClient).query(`INSERT INTO "${schema}".effects VALUES (1)`)
        : (transaction as Transaction).set(ptk.firestore.collection('effects').doc(), {}),
    onClose: (close) => void closers.push(close),
    async close() {
      for (const close of closers.toReversed()) await close();
    },
  };
}
