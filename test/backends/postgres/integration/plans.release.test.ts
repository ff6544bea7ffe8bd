import pg from 'pg';
import { expect, test } from 'vitest';
import { fill } from '../../../../tools/bench/postgres/fill.ts';
import { startTraffic } from '../../../../tools/bench/postgres/traffic.ts';
import { statementIn } from '../../../support/databases/pg-calls.ts';
import { begun, postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { testPool } from '../../../support/databases/postgres-schemas.ts';
import { searchSize } from '../../../support/runner/seed.ts';

const { begin } = postgresConnections();

type Plan = Record<string, unknown> & { readonly Plans?: readonly Plan[] };

const rows = 20_000;
/**
 * The most rows that a statement may touch in one table. Expired rows are deleted in batches of
 * this size.
 */
const mostRows = 1_000;

/**
 * Runs sample traffic, and returns each SQL statement that the toolkit sent, with its latest
 * parameters.
 */
async function recordedTraffic() {
  const statements = new Map<string, { values: unknown[]; tuning: string | undefined }>();
  class Recording extends pg.Client {
    tuning: string | undefined;
    override query(...call: never[]): never {
      const { text, values } = statementIn(call);
      if (String(text).includes('enable_seqscan')) this.tuning = String(text);
      else if (typeof text === 'string' && Array.isArray(values))
        statements.set(text, { values, tuning: this.tuning });
      return Reflect.apply(super.query, this, call) as never;
    }
  }
  const { ptk, schema } = await begin({
    pool: { Client: Recording },
    connect: { log: { debug() {}, info() {}, warn() {}, error() {} } },
  });
  const send = await startTraffic(ptk);
  await send(100);
  // Exercises the statements that number messages, that store a message which arrives out of order,
  // and that search for such stored messages.
  await ptk.publish('orders', [
    { key: 'first', stream: 'stream-0', text: '', delayMs: 3_600_000, id: 'first' },
    { key: 'second', stream: 'stream-0', text: '' },
  ]);
  await ptk.settled();
  await ptk.tick();
  // Searches the waiting messages for one with this key.
  await ptk.delays.cancel('unknown');
  await ptk.delays.reschedule('first', { delayMs: 0 });
  await ptk.settled();
  // A locked cursor looks like a unit, whose start the status searches for.
  const { client, rollback } = await begun();
  await client.query(`select from ${schema}.cursors for update`);
  const status = await ptk.streams.status('inbox', 'stream-1').finally(rollback);
  expect(status.state).toBe('held');
  await ptk.close();
  return {
    schema,
    statements: [...statements].filter(
      ([text]) => text.includes(schema) && !/schema_(versions|changes)/.test(text),
    ),
  };
}

/**
 * The nodes of a query plan that scan one of the filled tables, or read many rows.
 * @param ids the length of the statement's longest list of ids, which depends on timing
 */
function scansIn(plan: Plan, filled: ReadonlySet<unknown>, ids: number): string[] {
  const count = (name: string) => Number(plan[name] ?? 0);
  const read = (count('Actual Rows') + count('Rows Removed by Filter')) * count('Actual Loops');
  const type = String(plan['Node Type']);
  const isScan =
    type.includes('Scan') &&
    (read > mostRows || (type === 'Seq Scan' && filled.has(plan['Relation Name'])));
  // Each id takes its own descent through the index, also if its row does not exist.
  const lookUps = count('Actual Loops') * (/\bid = ANY/.test(String(plan['Index Cond'])) ? ids : 1);
  // An index scan does not report the entries that it skips, but it reads their pages.
  const isLong =
    type.includes('Index') &&
    count('Shared Hit Blocks') + count('Shared Read Blocks') > 20 + 8 * Math.max(read, lookUps);
  const own =
    isScan || isLong
      ? [`${type} of ${plan['Index Name'] ?? plan['Relation Name']}: ${read} rows`]
      : [];
  return [...own, ...(plan.Plans ?? []).flatMap((child) => scansIn(child, filled, ids))];
}

const usual = ['are current', 'are from before the backlog'];

test.each(searchSize({ usual, search: [...usual, 'were never gathered'] }))(
  'no statement of the hot path scans a table when statistics %s',
  async (statistics) => {
    const { schema, statements } = await recordedTraffic();
    const tables = [
      'dedup',
      'outbox',
      'delays',
      'streams',
      'cursors',
      'relays',
      'parked',
      'retries',
    ];
    const analyze = () =>
      testPool().query(`analyze ${tables.map((table) => `${schema}.${table}`).join()}`);
    for (const table of tables)
      await testPool().query(`alter table ${schema}.${table} set (autovacuum_enabled = off)`);
    // The snapshots of other tests would keep the index entries of the traffic's finished rows.
    await testPool().query(`truncate ${schema}.outbox, ${schema}.delays, ${schema}.retries`);
    await fill(testPool(), schema, { backlog: 0, finished: rows, isDue: true });
    if (statistics === 'are from before the backlog') await analyze();
    await fill(testPool(), schema, { backlog: rows, finished: 0, isDue: true });
    if (statistics === 'are current') await analyze();

    const scans: string[] = [];
    for (const [text, { values, tuning }] of statements) {
      const { client, rollback } = await begun();
      // Applies the session settings of the toolkit's connections, until the rollback. One case
      // runs without those settings, because behind a connection pooler the toolkit has none.
      if (tuning && statistics !== 'are current')
        await client.query(tuning, [Object(client).processID]);
      // Running a recorded INSERT again can violate a unique key. That error is ignored, because
      // such an INSERT reads no table.
      const explained = await client
        .query(`explain (analyze, buffers, format json) ${text}`, values)
        .catch((error) => (error.code === '23505' ? undefined : Promise.reject(error)))
        .finally(rollback);
      const lists = values
        .map(String)
        .filter((value) => value.startsWith('{"') && !value.includes('":'));
      const ids = Math.max(1, ...lists.map((list) => list.split(',').length));
      const found = explained
        ? scansIn(explained.rows[0]['QUERY PLAN'][0].Plan, new Set(tables), ids)
        : [];
      if (found.length > 0)
        scans.push(
          `${found.join('; ')} in ${text.replaceAll(`"${schema}".`, '').replace(/\s+/g, ' ')}`,
        );
    }
    expect(scans).toEqual([]);
    for (const table of tables)
      expect(statements.some(([text]) => text.includes(`"${schema}".${table} `))).toBe(true);
  },
);
