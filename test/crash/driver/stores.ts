import { createClient } from 'redis';
import { loadFirestore } from '../../../src/shared/backends/firestore/open.ts';
import { describePostgres } from '../../support/databases/postgres-state.ts';
import type { Case } from '../case.ts';
import type { Rows } from '../checker.ts';
import type { World } from './world.ts';

/**
 * Access to a test case's data from the controlling process. Faults of workers do not affect it.
 */
export type StoreAccess = {
  url(): string;
  rows(): Promise<Rows>;
  /** Describes the work that the toolkit still has in the database. */
  unfinished(): Promise<string[]>;
  /** Describes what the work may be waiting for, after a timeout. */
  describe?(): Promise<string[]>;
  /** Ages the records of a store that does not follow the test's manual clock. */
  advance?(ms: number): Promise<unknown>;
  flushRedis?(): Promise<unknown>;
  close?(): Promise<unknown>;
};

async function postgresAccess(world: World, id: string, { scenario }: Case): Promise<StoreAccess> {
  const { query, url } = await world.postgres();
  await query('INSERT INTO totals SELECT $1, unnest($2::text[]), 0', [
    id,
    scenario.subscriptions.map(({ name }) => name),
  ]);
  const rows = `SELECT
    ARRAY(SELECT name FROM markers WHERE deployment = $1) AS markers,
    (SELECT json_object_agg(name, total) FROM totals WHERE deployment = $1) AS totals,
    ARRAY(SELECT json_build_object('subscription', consumer, 'id', key, 'reason', reason)
      FROM ${id}.dead_letters_view) AS "deadLetters"`;
  const unfinished = `
    SELECT format('an outbox entry of stream "%s" is pending', stream) AS text
      FROM ${id}.outbox WHERE state = 'pending'
    UNION SELECT format('%s has parked messages in stream %s', consumer, stream) FROM ${id}.parked
    UNION SELECT format('%s has a stored retry', record::json ->> 'consumer') FROM ${id}.retries
    UNION SELECT format('the delayed message %s is %s', key, state) FROM ${id}.delays_view
    UNION SELECT format('%s is at %s of %s in stream %s', consumer, c.last_sequence, s.last_sequence, stream)
      FROM ${id}.cursors_view c JOIN ${id}.streams_view s USING (stream)
      WHERE c.last_sequence IS DISTINCT FROM s.last_sequence OR blocked_at IS NOT NULL`;
  return {
    url,
    rows: async () => (await query(rows, [id]))[0],
    unfinished: async () => (await query(unfinished)).map(({ text }) => text),
    describe: () => describePostgres(query, id),
  };
}

async function firestoreAccess({ emulator }: World, projectId: string): Promise<StoreAccess> {
  const db = (await loadFirestore(true))({
    projectId,
    databaseId: '(default)',
    emulatorHost: emulator.firestore.address,
  });
  const read = async (name: string, ...states: string[]) => {
    const all = db.collection(name);
    return (await (states.length > 0 ? all.where('state', 'in', states) : all).get()).docs;
  };
  return {
    url: () => '',
    rows: async () => ({
      markers: (await read('markers')).map(({ id }) => id),
      totals: {},
      deadLetters: (await read('ptk-dead-letters', 'dead', 'retrying')).map((letter) => {
        const { subscription, key, reason } = letter.data();
        return { subscription, id: key, reason };
      }),
    }),
    async unfinished() {
      const documents = await Promise.all([
        read('ptk-outbox', 'pending'),
        read('ptk-parked'),
        read('ptk-retries'),
        read('ptk-delays', 'pending', 'releasing'),
      ]);
      return documents.flat().map(({ ref }) => `${ref.path} is left`);
    },
    close: () => db.terminate(),
  };
}

/**
 * A Lua script that ages all Redis records. The toolkit derives a record's age from its remaining
 * TTL, so the script shortens the TTLs.
 */
const ageRecords = `for _, key in ipairs(redis.call('KEYS', '*')) do
  redis.call('PEXPIRE', key, redis.call('PTTL', key) - ARGV[1])
end`;
let redisDatabases = 0;

async function redisAccess(world: World, id: string): Promise<StoreAccess> {
  const firestore = await firestoreAccess(world, id);
  const url = `${(await world.redis()).url}/${redisDatabases++}`;
  const client = await createClient({ url })
    .on('error', () => {})
    .connect();
  return {
    ...firestore,
    url: () => url,
    advance: (ms) => client.eval(ageRecords, { arguments: [String(ms)] }),
    flushRedis: () => client.flushDb(),
    close: () => Promise.all([firestore.close?.(), client.close()]),
  };
}

export function accessStore(world: World, id: string, given: Case): Promise<StoreAccess> {
  if (given.store === 'postgres') return postgresAccess(world, id, given);
  return given.store === 'firestore' ? firestoreAccess(world, id) : redisAccess(world, id);
}
