import { beforeEach, expect, test } from 'vitest';
import { postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { recordedClients, stopRenewals } from '../support/busy-worker.ts';

const { begin } = postgresConnections();
beforeEach(stopRenewals);

const count = 60;
const batch = { size: 20, waitMs: 60_000 };

// Outside transactions, several messages can share one statement, so the `outside` counts are upper
// bounds.
test.each([
  ['no transaction', {}, false, { inTransaction: 0, outside: 2, dedup: 2, cursors: 0 }],
  [
    'a transaction',
    { transaction: true },
    false,
    { inTransaction: 5, outside: 0, dedup: 1, cursors: 0 },
  ],
  [
    'a batch',
    { transaction: true, batch },
    false,
    { inTransaction: 5, outside: 1, dedup: 1, cursors: 0 },
  ],
  ['a stream', {}, true, { inTransaction: 0, outside: 6, dedup: 2, cursors: 2 }],
  [
    'a stream and a transaction',
    { transaction: true },
    true,
    { inTransaction: 5, outside: 3, dedup: 1, cursors: 2 },
  ],
  [
    'a stream and a batch',
    { transaction: true, batch },
    true,
    { inTransaction: 5, outside: 3, dedup: 1, cursors: 2 },
  ],
])(
  'a busy worker keeps to its statements and row writes with %s',
  async (_, options, isOrdered, expected) => {
    const { Client, sent } = recordedClients();
    const { ptk, schema, rows, another } = await begin({ pool: { Client, max: 3 } });
    const publisher = await another({});
    let [calls, handled] = [0, 0];
    const handle = (input: unknown) => {
      calls += 1;
      handled += [input].flat().length;
    };
    const subscription = await ptk.subscribe('orders', handle, options as never);
    const run = async (round: number) => {
      const keys = Array.from({ length: count }, (_, n) => `${round}-${n}`);
      await publisher.publish(
        'orders',
        keys.map((key) => ({ key, text: '', ...(isOrdered && { stream: key }) })),
      );
      await expect.poll(() => handled).toBe(round * count);
      await ptk.settled();
    };
    await run(1);
    await run(2);
    await rows(`create table ${schema}.writes (name text);
    create function ${schema}.note() returns trigger language plpgsql as
      'begin insert into ${schema}.writes values (tg_table_name); return null; end';
    create trigger note after insert or update on ${schema}.dedup for each row execute function ${schema}.note();
    create trigger note after insert or update on ${schema}.cursors for each row execute function ${schema}.note()`);
    [calls, sent.length] = [0, 0];
    await run(3);
    await subscription.close();

    const writes = await rows(`select name from ${schema}.writes`);
    const writesOf = (table: string) => writes.filter(({ name }) => name === table).length / count;
    const { true: scripts = [], false: others = [] } = Object.groupBy(sent, (text) =>
      String(text.includes('ptk_step')),
    );
    // Some statements run only once for each database connection: those that identify the
    // connection, and those that prepare other statements.
    const statements = scripts
      .flatMap((text) => text.split('; '))
      .filter((text) => !/^(PREPARE|DISCARD|SELECT pg_backend_pid)/.test(text));
    const { outside, ...exact } = expected;
    expect({
      inTransaction: statements.length / calls,
      dedup: writesOf('dedup'),
      cursors: writesOf('cursors'),
    }).toEqual(exact);
    expect(
      others.filter(
        (text) => /\.(dedup|cursors) .*(t\.id =|CONFLICT)/s.test(text) && !text.includes('DELETE'),
      ).length / count,
    ).toBeLessThanOrEqual(outside);
    const [{ bytes }] = await rows(`select max(length(record)) as bytes from ${schema}.dedup`);
    expect(bytes).toBeLessThan(isOrdered ? 330 : 265);
  },
);
