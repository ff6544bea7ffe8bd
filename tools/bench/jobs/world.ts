import { join } from 'node:path';
import { PubSub } from '@google-cloud/pubsub';
import pg from 'pg';
import type { Toolkit } from '../../../src/entry/index.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import type { Servers } from './servers.ts';

export const topic = 'events';
export type World = Awaited<ReturnType<typeof openWorld>>;

let worlds = 0;

/** A new project and database, with a connection of the version that is built in `folder`. */
export async function openWorld(servers: Servers, folder: string) {
  await using stack = new AsyncDisposableStack();
  const entry = (name: string) => import(join(folder, `dist/src/entry/${name}.js`));
  const library: typeof import('../../../src/entry/index.ts') = await entry('index');
  const projectId = `world${++worlds}`;
  const url = await servers.createDatabase(projectId);
  const pool = url ? new pg.Pool({ connectionString: url }) : undefined;
  if (pool) stack.defer(() => pool.on('error', () => {}).end());
  const google = stack.adopt(new PubSub({ projectId }), (client) => client.close());
  await google.createTopic(topic);

  const connections = stack.use(new AsyncDisposableStack());
  const connect = async (more: { readonly relay?: false } = {}) => {
    const database = pool && (await entry('postgres')).postgres(pool);
    const options = { projectId, log: silentLog, ...(database && { database }), ...more };
    return connections.adopt((await library.connect(options)) as Toolkit, (one) => one.close());
  };
  const ptk = await connect();
  // Each route opens its parts at its first message.
  await ptk.publish(
    'warm-up',
    [{}, { stream: 's' }, { delayMs: 3_600_000 }].map((route) => ({ text: '', ...route })),
  );

  /** Commits a transaction of the user's own, whose messages are left to a relay. */
  const inTransaction = async (writer: Toolkit, work: (transaction: never) => Promise<unknown>) => {
    if (!pool) return writer.firestore.runTransaction((transaction) => work(transaction as never));
    const client = await pool.connect();
    try {
      await client.query('BEGIN');
      await work(client as never);
      return await client.query('COMMIT');
    } finally {
      client.release();
    }
  };

  const kept = stack.move();
  return {
    folder,
    projectId,
    url,
    pool,
    google,
    ptk,
    connect,
    inTransaction,
    deadLetter: library.deadLetter,
    [Symbol.asyncDispose]: () => kept.disposeAsync(),
  };
}
