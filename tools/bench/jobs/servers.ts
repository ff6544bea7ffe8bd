import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { startPostgresServer } from '../../scripts/servers/postgres-server.ts';
import { startChild } from '../connect/workers/child.ts';
import type { EmulatorApi } from '../connect/workers/emulator-process.ts';

/** Amounts by the heading of their column. */
type Amounts = Readonly<Record<string, number>>;
export type Costs = Amounts & { readonly 'Time, µs': number };
export type Servers = Awaited<ReturnType<typeof openServers>>;

const limitMs = 600_000;

/** From Linux's `/proc`, which counts in ticks of 10 ms. It is 0 on other systems. */
function cpuUsOf(pid: number, whose: 'own' | 'ended children'): number {
  const file = `/proc/${pid}/stat`;
  if (!existsSync(file)) return 0;
  const fields = readFileSync(file, 'utf8').split(') ').at(-1)?.split(' ') ?? [];
  const [user, system] = fields.slice(whose === 'own' ? 11 : 13);
  return (Number(user) + Number(system)) * 10_000;
}

async function startPostgres(stack: AsyncDisposableStack) {
  // With full-page writes, the WAL would depend on the time of the last checkpoint.
  const settings = { full_page_writes: false, shared_preload_libraries: 'pg_stat_statements' };
  const server = await startPostgresServer({ durable: true, settings });
  stack.defer(server.stop);
  const admin = await stack.adopt(new pg.Client(server.url), (client) => client.end()).connect();
  await admin.query('CREATE EXTENSION pg_stat_statements');
  const postmaster = async () =>
    Number.parseInt(
      (await admin.query("SELECT pg_read_file('postmaster.pid') AS t")).rows[0].t,
      10,
    );
  const pid = await postmaster();
  return {
    async createDatabase(name: string) {
      await admin.query(`CREATE DATABASE ${name}`);
      await admin.query('SELECT pg_stat_statements_reset()');
      return new URL(`/${name}`, server.url).href;
    },
    async used(): Promise<Amounts> {
      const { rows } = await admin.query(`SELECT pg_current_wal_insert_lsn() - '0/0' AS wal,
        (SELECT sum(calls) FROM pg_stat_statements JOIN pg_database ON oid = dbid WHERE datname <> 'postgres') AS calls,
        ARRAY(SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid()) AS pids`);
      const [{ wal, calls, pids }] = rows;
      const running = (pids as number[]).reduce((sum, one) => sum + cpuUsOf(one, 'own'), 0);
      return {
        'Postgres CPU, µs': running + cpuUsOf(pid, 'ended children'),
        Statements: Number(calls),
        'WAL, bytes': Number(wal),
      };
    },
  };
}

/** Starts the emulator and perhaps Postgres, each in its own process, and reads what they do. */
export async function openServers(hasPostgres: boolean) {
  await using stack = new AsyncDisposableStack();
  const emulator = await startChild<EmulatorApi>(
    new URL('../connect/workers/emulator-process.ts', import.meta.url),
  );
  stack.defer(emulator.stop);
  const { pubsub, firestore } = await emulator.call('addresses');
  Object.assign(process.env, { PUBSUB_EMULATOR_HOST: pubsub, FIRESTORE_EMULATOR_HOST: firestore });
  const postgres = hasPostgres ? await startPostgres(stack) : undefined;

  const billed = async (): Promise<Amounts> => {
    const all = await emulator.call('billed');
    return {
      Reads: all.publisherReads + all.workerReads,
      Writes: all.publisherWrites + all.workerWrites,
    };
  };
  const usedByStore = postgres?.used ?? billed;
  const usedHere = (): Amounts => {
    const { user, system } = process.cpuUsage();
    return {
      'Time, µs': performance.now() * 1_000,
      'CPU, µs': user + system + cpuUsOf(process.pid, 'ended children'),
    };
  };

  const kept = stack.move();
  return {
    /** @returns the URL of a new Postgres database, if there is a server */
    createDatabase: async (name: string) => postgres?.createDatabase(name),
    /** What the work costs for each of its items. @throws if it does not end */
    async costsOf(work: () => Promise<unknown>, items: number): Promise<Costs> {
      const stalled = sleep(limitMs, undefined, { ref: false }).then(() => {
        throw new Error(`a job has not ended after ${limitMs / 1_000} s`);
      });
      const before = { ...(await usedByStore()), ...usedHere() };
      await Promise.race([work(), stalled]);
      const after = Object.entries({ ...usedHere(), ...(await usedByStore()) });
      return Object.fromEntries(
        after.map(([name, amount]) => [name, (amount - (before[name] ?? 0)) / items]),
      ) as Costs;
    },
    [Symbol.asyncDispose]: () => kept.disposeAsync(),
  };
}
