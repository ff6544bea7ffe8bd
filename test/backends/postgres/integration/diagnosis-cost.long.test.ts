import pg from 'pg';
import { expect, inject, onTestFinished, test, vi } from 'vitest';
import { runCli } from '../../../../src/cli/program.ts';
import { deadLetter } from '../../../../src/entry/index.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { statementIn } from '../../../support/databases/pg-calls.ts';
import { begun, postgresConnections } from '../../../support/databases/postgres-connections.ts';

const { begin, emulator } = postgresConnections();

type Plan = Record<string, unknown> & { readonly Plans?: readonly Plan[] };

const lettersReadBy = (plan: Plan): number =>
  (plan['Relation Name'] === 'dead_letters'
    ? (Number(plan['Actual Rows']) + Number(plan['Rows Removed by Filter'] ?? 0)) *
      Number(plan['Actual Loops'])
    : 0) + (plan.Plans ?? []).reduce((sum, child) => sum + lettersReadBy(child), 0);

/** Streams `blocked-N`, and the stream `passed`, whose only message is a dead letter. */
async function incident(blocked: number) {
  const worker = await begin({ connect: { log: silentLog } });
  const { ptk, schema, rows } = worker;
  const handle = ({ stream }: { stream?: string | undefined }) => {
    if (stream === 'passed') return deadLetter('refused');
    throw new Error('the CRM is down');
  };
  await ptk.subscribe('orders', handle, { retry: { attempts: 1 } });
  const streams = ['passed', ...Array.from({ length: blocked }, (_, n) => `blocked-${n}`)];
  await ptk.publish(
    'orders',
    streams.map((stream) => ({ stream, key: stream, text: '' })),
  );
  await ptk.settled();
  await ptk.close();

  let sent: ReturnType<typeof statementIn>[] = [];
  class Recording extends pg.Client {
    override query(...call: never[]): never {
      sent.push(statementIn(call));
      return Reflect.apply(super.query, this, call) as never;
    }
  }
  const operator = await worker.another({ pool: { Client: Recording } });
  await operator.subscribe('orders', handle, { retry: { attempts: 1 } });
  return {
    ptk: operator,
    schema,
    dropIndex: () => rows(`drop index ${schema}.dead_letters_stream`),
    addLetters: (count: number) =>
      rows(`insert into ${schema}.dead_letters (id, version, created_at, written_at, state, consumer, subscription, reason, stream, record)
        select md5(n::text), version, created_at, written_at, state, consumer, subscription, reason, '', record
        from ${schema}.dead_letters, generate_series(1, ${count}) n`),
    /** The statements of `work` on a table, and the dead letters that they touch. */
    async costOf<T>(table: string, work: () => Promise<T>) {
      sent = [];
      const result = await work();
      const statements = sent.filter(({ text }) => text.includes(`"${schema}".${table} t`));
      const { client, rollback } = await begun();
      await client.query('set local enable_seqscan = off; set local enable_bitmapscan = off');
      let letters = 0;
      for (const { text, values } of statements.filter(({ text }) => text.startsWith('SELECT'))) {
        const explained = await client.query(
          `explain (analyze, format json) ${text}`,
          values as [],
        );
        letters += lettersReadBy(explained.rows[0]['QUERY PLAN'][0].Plan);
      }
      await rollback();
      return { result, statements: statements.length, letters };
    },
  };
}

test('the status of a stream reads only its own dead letters', async () => {
  const { ptk, addLetters, costOf } = await incident(0);
  await addLetters(5_000);
  const { result, letters } = await costOf('dead_letters', () =>
    ptk.streams.status('orders', 'passed'),
  );
  expect(result.diagnosis?.deadLetters?.rows).toMatchObject([{ key: 'passed' }]);
  expect(letters).toBe(1);
});

test('before migrate, the status searches few dead letters, and names migrate beside many', async () => {
  const { ptk, addLetters, dropIndex, costOf } = await incident(0);
  const status = () => ptk.streams.status('orders', 'passed');
  await dropIndex();
  expect((await status()).diagnosis?.deadLetters?.rows).toMatchObject([{ key: 'passed' }]);
  await addLetters(5_000);
  const { result, letters } = await costOf('dead_letters', status);
  expect(result.diagnosis).toMatchObject({
    summary: 'The stream waits for no message.',
    notChecked: [{ why: expect.stringContaining('pubsub-toolkit migrate') }],
  });
  expect(letters).toBeLessThan(1_100);
});

test('the list of blocked streams reads no dead letter, and takes no statement for each stream', async () => {
  const { ptk, addLetters, dropIndex, costOf } = await incident(60);
  await dropIndex();
  await addLetters(500);
  const list = () => ptk.streams.blocked();
  const { result, letters } = await costOf('dead_letters', list);
  expect(result).toHaveLength(60);
  expect(letters).toBe(0);
  const { stream = '' } = result[7] ?? {};
  const { diagnosis, parked, lowestParked } = await ptk.streams.status('orders', stream);
  expect(result[7]).toMatchObject({ diagnosis, parked, lowestParked });
  for (const table of ['cursors', 'parked'])
    expect((await costOf(table, list)).statements).toBeLessThan(30);
});

test('status diagnoses only the first blocked streams, and counts a large group without reading it', async () => {
  const { ptk, schema, addLetters } = await incident(200);
  await ptk.close();
  await addLetters(25_000);
  const query = vi.spyOn(pg.Client.prototype, 'query');
  onTestFinished(() => query.mockRestore());
  const environment = {
    ...emulator().env,
    GOOGLE_CLOUD_PROJECT: ptk.projectId,
    DATABASE_URL: inject('postgresUrl'),
    DATABASE_SCHEMA: schema,
  };
  const lines: string[] = [];
  await runCli(['status'], environment, (line) => void lines.push(line));
  expect(lines.join('\n')).toMatch(/200 streams.*25001 dead letters/s);
  const countOf = (table: string) =>
    query.mock.calls.filter((call) => statementIn(call).text.includes(`.${table} t`)).length;
  expect(countOf('streams')).toBeLessThan(150);
  expect(countOf('dead_letters')).toBeLessThan(50);
});
