import type { Firestore } from '@google-cloud/firestore';
import { afterAll, onTestFinished } from 'vitest';
import type { ConnectOptions, SubscribeOptions, Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import { firestoreClient } from '../../../src/low-level/firestore-client.ts';
import type { Delivered } from '../../../src/runtime/context/message.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import {
  databaseOptions,
  onPostgres,
  type Project,
} from '../../support/databases/database-under-test.ts';
import { dropSchemas, schemaOf, testPool } from '../../support/databases/postgres-schemas.ts';
import { connections } from '../../support/setups/connected.ts';

export const [minute, hour, day] = [60_000, 3_600_000, 86_400_000];

/**
 * Starts one emulator with a manually advanced clock, for a test file whose services have separate
 * databases.
 */
export function separateServices() {
  // These tests create Postgres schemas even when the database under test is Firestore. This hook
  // drops the schemas after the connections have closed.
  afterAll(dropSchemas);
  const time = manualTime();
  const { connected, emulator } = connections({ time });

  function firestoreOf(projectId: string): Firestore {
    const client = firestoreClient({ projectId, host: emulator().firestore.address, ssl: false });
    onTestFinished(() => client.terminate());
    return client;
  }

  /** Services of one project, each with its own database. */
  function world() {
    const projectId = newProjectId();
    const errors: string[] = [];
    const log = { ...silentLog, error: (_: object, text: string) => void errors.push(text) };
    const all: Toolkit[] = [];
    const service = async (name: string, options: ConnectOptions = {}, isPostgres = onPostgres) => {
      const own = `${projectId}-${name}`;
      const firestore = isPostgres ? undefined : firestoreOf(own);
      const database = firestore ? { firestore, database: undefined } : databaseOptions(own, true);
      const ptk = await connected({ projectId, log, ...database, ...options });
      all.push(ptk);
      return { ptk, database: { projectId: own, firestore } as Project };
    };
    const pass = async (ms: number, steps = 1) => {
      await all[0]?.settled();
      if (ms === 0) return;
      for (let step = 0; step < steps; step++) {
        await emulator().time.advance(ms / steps);
        await all[0]?.settled();
      }
    };
    return { service, pass, errors };
  }

  return { time, emulator, world };
}

export async function subscribe(ptk: Toolkit, options: SubscribeOptions = {}, name = 'billing') {
  const got: string[] = [];
  const failing = new Set<string>();
  const handle = (message: Delivered) => {
    if (failing.has(message.text())) throw new Error('down');
    got.push(message.text());
  };
  await ptk.subscribe(name, handle, { topic: 'orders', ...options });
  return { got, failing };
}

export async function publish(ptk: Toolkit, ...texts: string[]) {
  for (const text of texts) await ptk.publish('orders', { stream: 's', key: text, text });
}

export async function deadLetters(ptk: Toolkit) {
  const found: string[] = [];
  for await (const { key, reason } of ptk.deadLetters.list()) found.push(`${key} ${reason}`);
  return found.sort();
}

/**
 * Backs up these tables or collections, by default those that a publisher writes.
 * @returns a function that restores the backup
 */
export async function backUp({ projectId, firestore }: Project, names = ['streams', 'outbox']) {
  if (onPostgres) {
    const tables = names.map((name) => `${schemaOf(projectId)}.${name}`);
    for (const table of tables)
      await testPool().query(`create table ${table}_copy as table ${table}`);
    return async () => {
      for (const table of tables)
        await testPool().query(`delete from ${table}; insert into ${table} table ${table}_copy`);
    };
  }
  const read = async () =>
    (await Promise.all(names.map((name) => firestore.collection(`ptk-${name}`).get()))).flatMap(
      ({ docs }) => docs,
    );
  const copy = await read();
  return async () => {
    for (const { ref } of await read()) await ref.delete();
    for (const document of copy) await document.ref.set(document.data());
  };
}
