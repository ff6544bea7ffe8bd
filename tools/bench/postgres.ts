import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import pg from 'pg';
import { connect } from '../../src/entry/index.ts';
import { postgres } from '../../src/entry/postgres.ts';
import { startPostgresServer } from '../scripts/servers/postgres-server.ts';
import { startOurs } from './emulator/servers.ts';
import { type Benchmark, type Figures, measureParts, median } from './measure/figures.ts';
import { inTurn, medianRatio } from './measure/rounds.ts';
import { fill } from './postgres/fill.ts';
import { startTraffic } from './postgres/traffic.ts';

const roundMessages = 1_000;

type Setup = {
  readonly url: string;
  readonly repeats: number;
  readonly backlog: number;
  readonly finished: number;
};

/** A project and a schema of the same name, with default settings. */
async function open({ url }: Setup, name: string, relay = true) {
  const pool = new pg.Pool({ connectionString: url });
  const ptk = await connect({ projectId: name, database: postgres(pool, { schema: name }), relay });
  return { ptk, pool, close: () => ptk.close().then(() => pool.end()) };
}

async function msOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/**
 * The time from the publishing transaction to both handlers, with a backlog and finished rows in
 * the tables, and then with ten times as many rows.
 */
async function scale(setup: Setup): Promise<Figures> {
  const sideOf = async (name: string, times: number) => {
    const { ptk, pool, close } = await open(setup, name);
    await fill(pool, name, { backlog: setup.backlog * times, finished: setup.finished * times });
    await pool.query('VACUUM ANALYZE');
    await pool.query('CHECKPOINT');
    const send = await startTraffic(ptk);
    return { close, measure: async () => (await msOf(() => send(roundMessages))) / roundMessages };
  };
  const [small, large] = [await sideOf('small', 1), await sideOf('large', 10)];
  const ms = await inTurn('ms a message', setup.repeats, {
    small: small.measure,
    large: large.measure,
  });
  await Promise.all([small.close(), large.close()]);
  return {
    messageMs: median(ms.small),
    messageMsAtTenTimes: median(ms.large),
    timeRatio: medianRatio(ms.large, ms.small),
  };
}

/** A relay's time per entry for a due backlog, and for a backlog ten times as long. */
async function drain(setup: Setup): Promise<Figures> {
  let round = 0;
  const sideOf = (count: number) => async () => {
    const name = `drain${round++}`;
    const { ptk, pool, close } = await open(setup, name, false);
    for (let sent = 0; sent < count; sent += 500) {
      const placeOf = (n: number) => (n % 2 === 0 ? { stream: `stream-${n % 8}` } : {});
      const messages = Array.from({ length: 500 }, (_, n) => ({
        key: `${sent + n}`,
        text: 'x'.repeat(100),
        ...placeOf(n),
      }));
      const transaction = await pool.connect();
      await transaction.query('BEGIN');
      await ptk.publish('orders', messages, { transaction });
      await transaction.query('COMMIT').finally(() => transaction.release());
    }
    const tookMs = await msOf(async () => {
      for (let published = 0; published < count;) published += (await ptk.tick()).published;
    });
    await pool.query(`DROP SCHEMA ${name} CASCADE`);
    await close();
    return (tookMs * 1_000) / count;
  };
  const us = await inTurn('µs an entry', Math.min(setup.repeats, 3), {
    small: sideOf(setup.backlog / 2),
    large: sideOf(setup.backlog * 5),
  });
  return {
    drainUs: median(us.small),
    drainUsAtTenTimes: median(us.large),
    drainRatio: medianRatio(us.large, us.small),
  };
}

/**
 * The size of all tables and indexes under a steady load, in which finished rows expire after five
 * rounds.
 */
async function size(setup: Setup): Promise<Figures> {
  const { ptk, pool, close } = await open(setup, 'steady');
  const send = await startTraffic(ptk);
  const [starts, sizes]: [Date[], number[]] = [[], []];
  for (let round = 0; round < 60; round++) {
    starts.push(new Date());
    await send(roundMessages / 5);
    // Retention lasts for days, so this statement simulates the passing of time.
    for (const table of ['dedup', 'outbox', 'delays'])
      await pool.query(
        `UPDATE steady.${table} SET expires_at = now() WHERE expires_at > now() AND written_at < $1`,
        [starts.at(-5)],
      );
    await ptk.tick();
    await sleep(100);
    const { rows } = await pool.query(
      `SELECT sum(pg_total_relation_size(relid)) AS bytes FROM pg_stat_user_tables WHERE schemaname = 'steady'`,
    );
    sizes.push(Number(rows[0].bytes) / 2 ** 20);
  }
  await close();
  const [half = 0, end = 0] = [sizes[29], sizes[59]];
  return { sizeHalfwayMb: half, sizeAtEndMb: end, sizeRatio: end / half };
}

/** Whether the time for a message and the size of the tables depend on how much is stored. */
export const benchmark: Benchmark = async (args) => {
  const parts = { scale, drain, size };
  const options = {
    only: { type: 'string', multiple: true, default: Object.keys(parts) },
    repeats: { type: 'string', default: '7' },
    backlog: { type: 'string', default: '10000' },
    finished: { type: 'string', default: '50000' },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  // Autovacuum runs each minute by default. Its interval is shortened here, because the load of
  // `size` is much shorter than a real load.
  const server = await startPostgresServer({ durable: true, settings: { autovacuum_naptime: 2 } });
  const emulator = await startOurs([], []);
  process.env.PUBSUB_EMULATOR_HOST = emulator.addresses.pubsub;
  try {
    const setup = {
      url: server.url,
      repeats: Number(values.repeats),
      backlog: Number(values.backlog),
      finished: Number(values.finished),
    };
    return await measureParts(parts, values.only, setup);
  } finally {
    await Promise.all([emulator.stop(), server.stop()]);
  }
};
