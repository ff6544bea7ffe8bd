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

/** An empty project for one path. */
export interface Stage {
  readonly gate: Gate;
  readonly emulator: Emulator;
  readonly projectId: string;
  /** The variables that lead a function to this project and its database. */
  readonly environment: Readonly<Record<string, string>>;
  connect(options?: ConnectOptions, poolSize?: number): Promise<Toolkit>;
  /** The one statement of the user's in a transaction. */
  write(ptk: Toolkit, transaction: unknown): Promise<unknown>;
  onClose(close: () => unknown): void;
  close(): Promise<void>;
}

export async function openStage(database: DatabaseName, gate: Gate): Promise<Stage> {
  const projectId = newProjectId();
  // A function on Postgres has the real clock, and must not take a stream as older than its subscription.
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
        // Only `write` uses the transaction, so both databases share one type of connection.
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
