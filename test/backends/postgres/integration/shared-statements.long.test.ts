import { setImmediate as nextTurn } from 'node:timers/promises';
import pg from 'pg';
import { afterAll, expect, test } from 'vitest';
import { freshCursor } from '../../../../src/shared/fifo/cursor.ts';
import { planNumbers } from '../../../../src/shared/outbox/decide.ts';
import { asRelayLeases } from '../../../../src/shared/outbox/store.ts';
import { statementIn } from '../../../support/databases/pg-calls.ts';
import { begun } from '../../../support/databases/postgres-connections.ts';
import { dropSchemas, newPool, testPool } from '../../../support/databases/postgres-schemas.ts';
import { emptyStore } from '../../../support/databases/postgres-stores.ts';

afterAll(dropSchemas);

async function opened(options = {}) {
  const sent: string[] = [];
  /** Statements hold their connections until this promise resolves. */
  const held: { until?: Promise<void> } = {};
  class Recording extends pg.Client {
    override query(...call: never[]): never {
      const { text } = statementIn(call);
      if (!/pg_backend_pid|DISCARD PLANS/.test(text)) sent.push(text);
      const send = () => Reflect.apply(super.query, this, call);
      return (held.until?.then(send) ?? send()) as never;
    }
  }
  const { store, schema } = await emptyStore(options, newPool({ Client: Recording }));
  const append = async (stream: string, key: string, seen = store.streams.look(stream, [])) => {
    const message = { data: Buffer.from(key), attributes: {} };
    const numbering = planNumbers(
      (await seen).state,
      [{ stream, key, topic: 'orders', message } as never],
      { nowMs: 1, handoffMs: 1 },
    );
    return store.streams.append(stream, numbering);
  };
  const pendingKeys = async (stream: string) =>
    (await store.streams.pending(stream, 10)).map(({ entry }) => entry.key);
  /** The number of statements since the last call. */
  const statements = () => sent.splice(0).length;
  statements();
  return {
    store,
    schema,
    leases: asRelayLeases(store.relayLeases),
    append,
    pendingKeys,
    statements,
    held,
  };
}

const lease = (runId: string, rev = 1) => ({ rev, runId, leaseMs: 1 });
const keys = (count: number) => Array.from({ length: count }, (_, index) => `k${index}`);
const applied = { version: expect.any(String) };

test('150 puts take two statements, and so do 150 reads', async () => {
  const { leases, statements } = await opened();
  const puts = await Promise.all(
    keys(150).map((key) => leases.put(key, lease(key), 'absent', 'forever')),
  );
  expect(statements()).toBe(2);
  const found = await Promise.all(keys(150).map((key) => leases.get(key)));
  expect(statements()).toBe(2);
  expect(found.map((one) => [one?.record.runId, { version: one?.version }])).toEqual(
    keys(150).map((key, at) => [key, puts[at]]),
  );
});

test('requests of many turns share a statement while the connections are busy', async () => {
  const { store, leases, append, held, statements } = await opened({ connections: 2 });
  await Promise.all(keys(10).map((stream) => append(stream, 'first')));
  const entries = await Promise.all(keys(10).map((stream) => store.streams.pending(stream, 1)));
  // Opens both connections.
  await Promise.all(keys(2).map(() => store.streams.readClock()));
  const free = Promise.withResolvers<void>();
  held.until = free.promise;
  const calls: Promise<unknown>[] = [store.streams.readClock(), store.streams.readClock()];
  await nextTurn();
  statements();
  for (const [at, key] of keys(10).entries()) {
    const marks = (entries[at] ?? []).map(({ id, entry }) => ({ id, entry, messageId: key }));
    calls.push(leases.put(key, lease(key), 'absent', 'forever'), leases.get(`other ${key}`));
    calls.push(store.streams.markPublished(marks, 60_000));
    await nextTurn();
  }
  free.resolve();
  await Promise.all(calls);
  expect(statements()).toBe(3);
  expect(await Promise.all(keys(10).map((stream) => store.streams.pending(stream, 1)))).toEqual(
    keys(10).map(() => []),
  );
});

test('a statement that cannot be built gives its connection back', async () => {
  const { store, leases, held } = await opened({ connections: 2 });
  const unencodable = { ...lease('bad'), count: 1n };
  for (const key of keys(2)) {
    const free = Promise.withResolvers<void>();
    held.until = free.promise;
    const reads = keys(2).map(() => store.streams.readClock());
    const put = leases.put(key, unencodable, 'absent', 'forever');
    await nextTurn();
    free.resolve();
    await Promise.all([expect(put).rejects.toThrow(TypeError), ...reads]);
  }
  expect(await leases.put('good', lease('good'), 'absent', 'forever')).toMatchObject(applied);
});

test('inserts and updates share a statement, and a conflict fails no other write', async () => {
  const { leases } = await opened();
  const [old, current] = await Promise.all(
    ['changed', 'current', 'taken'].map((key) =>
      leases.put(key, lease('first'), 'absent', 'forever'),
    ),
  );
  await leases.put('changed', lease('second', 2), Object(old).version, 'forever');
  const results = await Promise.all([
    leases.put('new', lease('new'), 'absent', 'forever'),
    leases.put('changed', lease('late', 2), Object(old).version, 'forever'),
    leases.put('current', lease('next', 2), Object(current).version, 'forever'),
    leases.put('taken', lease('late'), 'absent', 'forever'),
  ]);
  const conflictWith = (runId: string) => ({ conflict: { record: { runId } } });
  expect(results).toMatchObject([applied, conflictWith('second'), applied, conflictWith('first')]);
});

test('of two writes to one key at the same moment, one is applied', async () => {
  const { leases } = await opened();
  const results = await Promise.all(
    ['one', 'two'].map((runId) => leases.put('k', lease(runId), 'absent', 'forever')),
  );
  expect(results.flatMap((result) => Object.keys(result)).toSorted()).toEqual([
    'conflict',
    'version',
  ]);
});

test('a record that cannot be encoded fails no other write', async () => {
  const { leases } = await opened();
  const puts = keys(3).map((key) =>
    leases.put(key, { ...lease(key), ...(key === 'k1' && { count: 1n }) }, 'absent', 'forever'),
  );
  expect(await Promise.allSettled(puts)).toMatchObject([
    { value: applied },
    { reason: expect.any(TypeError) },
    { value: applied },
  ]);
});

test('a missing table fails a shared statement once, without bisecting it', async () => {
  const { leases, schema, statements } = await opened();
  await testPool().query(`drop table ${schema}.relays`);
  const results = await Promise.allSettled(keys(8).map((key) => leases.get(key)));
  expect(results).toMatchObject(keys(8).map(() => ({ reason: { code: 'STORE_UNAVAILABLE' } })));
  expect(statements()).toBe(1);
});

test('a locked row fails no other write of its statement', async () => {
  const { leases, schema } = await opened();
  const puts = await Promise.all(
    keys(3).map((key) => leases.put(key, lease('first'), 'absent', 'forever')),
  );
  const { client, rollback } = await begun();
  await client.query(`select from ${schema}.relays where id = 'k1' for update`);
  const updates = keys(3).map((key, at) =>
    leases.put(key, lease('next', 2), Object(puts[at]).version, 'forever'),
  );
  const results = await Promise.allSettled(updates).finally(rollback);
  expect(results).toMatchObject([
    { value: applied },
    { reason: { code: 'STORE_UNAVAILABLE' } },
    { value: applied },
  ]);
});

test('an unreadable row fails no other read, and equal ids of two tables are told apart', async () => {
  const { store, leases, schema, statements } = await opened();
  await Promise.all(keys(2).map((key) => leases.put(key, lease(key), 'absent', 'forever')));
  await store.cursors.put('k0', { ...freshCursor(1, 1), runId: 'cursor' }, 'absent', 'forever');
  await testPool().query(`update ${schema}.relays set record = 'x' where id = 'k1'`);
  statements();
  expect(
    await Promise.allSettled([
      leases.get('k0'),
      leases.get('k1'),
      store.cursors.get('k0'),
      store.cursors.get('k1'),
    ]),
  ).toMatchObject([
    { value: { record: { runId: 'k0' } } },
    { reason: { code: 'RECORD_UNREADABLE' } },
    { value: { record: { runId: 'cursor' } } },
    { value: undefined },
  ]);
  expect(statements()).toBe(1);
});

test('streams share an append, and a stream whose counter has moved writes no entry', async () => {
  const { store, append, pendingKeys, statements } = await opened();
  const outdated = store.streams.look('moved', []);
  await Promise.all([append('moved', 'first', outdated), append('old', 'first')]);
  const looks = ['old', 'new'].map((stream) => store.streams.look(stream, []));
  await Promise.all(looks);
  statements();
  const results = await Promise.all([
    append('old', 'second', looks[0]),
    append('moved', 'second', outdated),
    append('new', 'first', looks[1]),
  ]);
  expect(statements()).toBe(1);
  expect(results).toMatchObject([applied, undefined, applied]);
  expect(await Promise.all(['old', 'moved', 'new'].map(pendingKeys))).toEqual([
    ['first', 'second'],
    ['first'],
    ['first'],
  ]);
});

test('a key that has its number already fails no other stream of an append', async () => {
  const { append, pendingKeys } = await opened();
  await append('again', 'first');
  expect(
    await Promise.all([append('a', 'first'), append('again', 'first'), append('b', 'first')]),
  ).toMatchObject([applied, undefined, applied]);
  expect(await Promise.all(['a', 'again', 'b'].map(pendingKeys))).toEqual([
    ['first'],
    ['first'],
    ['first'],
  ]);
});
