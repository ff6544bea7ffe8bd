import { afterAll, expect, onTestFinished, test } from 'vitest';
import type { Publisher } from '../../../../src/shared/core/ports.ts';
import { writeWithin } from '../../../../src/shared/outbox/outbox.ts';
import { createRuntimeRelay } from '../../../../src/shared/outbox/relay.ts';
import { asRelayLeases } from '../../../../src/shared/outbox/store.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { begun, postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { dropSchemas, newPool, testPool } from '../../../support/databases/postgres-schemas.ts';
import { emptyStore } from '../../../support/databases/postgres-stores.ts';
import { gate } from '../../../support/time/manual-system.ts';
import { patientSystem } from '../../../support/time/patient-system.ts';
import { recordedClients } from '../support/busy-worker.ts';

afterAll(dropSchemas);
const { begin } = postgresConnections();

const names = (prefix: string, count: number) =>
  Array.from({ length: count }, (_, n) => `${prefix}${String(n).padStart(3, '0')}`);

/** Leaves out the statements whose number depends on the time that a test takes. */
const workIn = (sent: readonly string[]) =>
  sent.filter((text) => !/pg_backend_pid|DISCARD PLANS| AS c0\b/.test(text));

/** Lets no timer of a relay fire, so that a slow turn keeps its place. */
const withoutTimers = {
  ...patientSystem,
  clock: { ...patientSystem.clock, after: () => () => {} },
};

async function opened() {
  const { Client, sent } = recordedClients();
  const { store, schema } = await emptyStore({}, newPool({ Client }));
  const { streams } = store;
  const add = async (to: readonly string[], keys: readonly string[], bytes = 1) => {
    const message = { data: Buffer.alloc(bytes), attributes: {} };
    const group = to.flatMap((stream) =>
      keys.map((key) => ({ stream, key, topic: stream, message })),
    );
    await store.transaction((tx) => writeWithin(tx, { streams, system: patientSystem }, group));
  };
  const relay = (publish: Publisher['publish']) =>
    createRuntimeRelay({
      streams,
      leases: asRelayLeases(store.relayLeases),
      publisher: { publish },
      system: withoutTimers,
      log: silentLog,
    });
  return { streams, schema, sent, add, relay };
}

test('a transaction that publishes to 400 streams takes at most 200 statements', async () => {
  const { Client, sent } = recordedClients();
  const { ptk, schema, rows } = await begin({ pool: { Client } });
  const publish = (streams: readonly string[]) =>
    ptk.transaction((transaction) =>
      ptk.publish(
        'orders',
        streams.map((stream) => ({ stream, key: stream, text: '' })),
        { transaction },
      ),
    );
  await publish(['first']);
  sent.length = 0;
  await publish(names('s', 400));
  expect(workIn(sent).length).toBeLessThanOrEqual(200);
  expect(await rows(`select state, count(*)::int from ${schema}.outbox group by 1`)).toEqual([
    { state: 'published', count: 401 },
  ]);
});

test('the relay of a backlog in 400 streams takes at most 200 statements', async () => {
  const { add, relay, sent } = await opened();
  await add(names('s', 400), ['a']);
  sent.length = 0;
  expect(await relay(async () => ['m'])()).toMatchObject({ published: 400, failed: 0 });
  expect(workIn(sent).length).toBeLessThanOrEqual(200);
});

test('a relay holds the large messages of only 16 streams, and small ones pass them', async () => {
  const { add, relay, streams } = await opened();
  await add(names('large', 30), ['a', 'b'], 15_000);
  await add(names('small', 30), ['a']);
  const held = gate();
  onTestFinished(held.open);
  const seen: string[] = [];
  const stop = new AbortController();
  const pass = relay(async (topic, messages) => {
    seen.push(topic);
    if (!stop.signal.aborted && topic.startsWith('large')) await held.opened;
    return messages.map(() => 'm');
  });
  const first = pass({ signal: stop.signal });
  await expect.poll(() => streams.pending('small029', 1)).toEqual([]);
  await expect.poll(() => seen.length).toBeGreaterThanOrEqual(46);
  expect(seen.toSorted()).toEqual([...names('large', 16), ...names('small', 30)]);

  // The next pass resumes at the streams that were passed, before it begins anew.
  stop.abort();
  held.open();
  await first;
  await add(['early'], ['a']);
  seen.length = 0;
  await pass();
  expect([seen.length, seen.at(-1)]).toEqual([15, 'early']);
});

test('a locked entry fails no other stream of a relay', async () => {
  const { add, relay, schema } = await opened();
  await add(names('s', 40), ['a']);
  const { client, rollback } = await begun();
  onTestFinished(async () => void (await rollback()));
  await client.query(`select from ${schema}.outbox where stream = 's030' for update`);
  const all = gate();
  let calls = 0;
  const pass = relay(async () => {
    if (++calls === 40) all.open();
    await all.opened;
    return ['m'];
  });
  expect(await pass()).toMatchObject({ published: 39, failed: 1 });
});

test('streams share a read of their entries, and a large or unreadable page affects no other', async () => {
  const { add, streams, schema, sent } = await opened();
  await add(['one', 'two', 'unreadable'], ['c', 'a', 'b']);
  await add(['large'], ['y', 'x'], 300_000);
  await testPool().query(`update ${schema}.outbox set record = 'x' where stream = 'unreadable'`);
  const read = async (stream: string) =>
    (await streams.pending(stream, 2)).map(
      ({ entry }) => `${entry.stream} ${entry.key} ${entry.message?.data.length}`,
    );
  // The second read starts at the lowest entry that the first has found.
  for (const _ of ['first', 'second']) {
    sent.length = 0;
    const reads = ['two', 'large', 'none', 'unreadable', 'one'].map(read);
    expect(await Promise.allSettled(reads)).toMatchObject([
      { value: ['two c 1', 'two a 1'] },
      { value: ['large y 300000', 'large x 300000'] },
      { value: [] },
      { reason: { code: 'RECORD_UNREADABLE' } },
      { value: ['one c 1', 'one a 1'] },
    ]);
    // The notifications of the commits above may still be on their way.
    expect(workIn(sent).filter((text) => text.includes('.outbox '))).toHaveLength(2);
  }
});
