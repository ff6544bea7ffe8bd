/** @module-tag git-history */
/**
 * Upgrades with full tables. Real: Postgres, the worker processes and both versions of `migrate`.
 * Emulated: Pub/Sub.
 */

import pg from 'pg';
import { expect, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../../../src/entry/emulator.ts';
import { previousRelease } from '../../../../tools/simulate/toolkit/git-history.ts';
import { pubsubClient } from '../../../support/clients/targets.ts';
import type { Version } from '../../../support/processes/built-versions.ts';
import { searchSize, seed } from '../../../support/runner/seed.ts';
import { untilAcked } from '../../../support/servers/backend.ts';
import { hangMs, until } from '../../../support/time/until.ts';
import {
  book,
  ledgerFaults,
  ledgerTables,
  noFaults,
  recordOrder,
} from '../support/postgres-ledger.ts';
import {
  type LockWait,
  shortestLoggedWaitMs,
  tally,
  type WatchedPostgres,
  watchedPostgres,
} from '../support/postgres-watched.ts';
import { copyRows } from '../support/upgrade/copy-rows.ts';
import { startCommand, type Worker, workersOn } from '../support/upgrade/fleet.ts';
import {
  consumers,
  liveStreams,
  type Report,
  type SlowRun,
  topic,
} from '../support/upgrade/plan.ts';

const rowCount = searchSize({ usual: 20_000, search: 1_000_000 });
const deployments: readonly (readonly [title: string, version: Version])[] = [
  ['upgrade', 'current'],
  ['rollback', previousRelease],
  ...searchSize({ usual: [], search: [['second upgrade', 'current'] as const] }),
];
const longestWaitMs = 1_000;
const projectId = 'shop';

const tooLong = (waits: readonly LockWait[]) => waits.filter(({ ms }) => ms > longestWaitMs);

/**
 * Runs `statement` in a transaction and starts `meanwhile`. Commits 1.2 seconds after another
 * session begins to wait for a lock.
 */
async function blockWith(owner: pg.Pool, statement: string, meanwhile: () => Promise<unknown>) {
  const client = await owner.connect();
  await client.query(`BEGIN; ${statement}`);
  const blocked = meanwhile();
  const waiting = "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
  await until('a session waits', async () => (await owner.query(waiting)).rowCount !== 0);
  await client.query('SELECT pg_sleep(1.2); COMMIT').finally(() => client.release());
  await blocked;
}

test('the server’s log shows a wait for a table, a wait for a row, and a wait that times out', async () => {
  const { owner, role, serviceUrl, lockWaits } = await watchedPostgres();
  await owner.query(`CREATE TABLE one AS SELECT 1 AS n; GRANT ALL ON one TO ${role}`);
  const service = new pg.Client(serviceUrl);
  await service.connect();
  const [select, update, remove] = [
    'SELECT n\n  FROM one',
    'UPDATE one SET n = 2',
    'DELETE FROM one',
  ];
  await blockWith(owner, 'LOCK one', () => service.query(select));
  await blockWith(owner, 'SELECT FROM one FOR UPDATE', () => service.query(update));
  await service.query('SET lock_timeout = 1100');
  const holder = await owner.connect();
  await holder.query('BEGIN; LOCK one');
  await expect(service.query(remove)).rejects.toMatchObject({ code: '55P03' });
  await holder.query('ROLLBACK').finally(() => holder.release());
  await service.end();
  expect(
    tooLong(await lockWaits())
      .map(({ statement }) => statement)
      .sort(),
  ).toEqual([select, update, remove].map((text) => text.replace(/\s+/g, ' ')).sort());
});

test('the ledger shows a lost, a repeated, an unexpected and a reordered message', async () => {
  const { owner } = await watchedPostgres();
  await owner.query(ledgerTables);
  const order = (key: string) => ({ key, stream: /^a\d/.test(key) ? 'a' : undefined });
  for (const key of ['a1', 'a2', 'a3', 'once', 'never', 'twice'])
    await recordOrder(owner, order(key));
  for (const key of ['a1', 'a3', 'a2', 'once', 'twice', 'twice', 'rolled back'])
    await book(owner, 'ledger', order(key), 'worker');
  expect(await ledgerFaults(owner, ['ledger'])).toEqual({
    lost: ['ledger never'],
    repeated: ['ledger twice'],
    unexpected: ['ledger rolled back'],
    reordered: ['ledger a2', 'ledger a3'],
  });
});

/**
 * Runs `work` while a reader holds the locks of pg_dump. Meanwhile, the service reads every table,
 * including those that a worker reads only at startup, and takes a writer's lock where it may.
 */
async function behindDump(
  { owner, serviceUrl }: WatchedPostgres,
  work: (endDump: () => Promise<unknown>) => Promise<void>,
) {
  const { rows } = await owner.query(
    "SELECT tablename FROM pg_tables WHERE schemaname = 'pubsub_toolkit'",
  );
  const tables = rows.map(({ tablename }) => `pubsub_toolkit.${tablename}`);
  const service = new pg.Client({ connectionString: serviceUrl, application_name: 'reader' });
  await service.connect();
  const writable = await service.query(
    "SELECT name FROM unnest($1::text[]) name WHERE has_table_privilege(name, 'DELETE')",
    [tables],
  );
  expect(writable.rows).not.toEqual([]);
  const dump = await owner.connect();
  await dump.query(
    `BEGIN ISOLATION LEVEL REPEATABLE READ; LOCK ${tables.join(', ')} IN ACCESS SHARE MODE; SELECT`,
  );
  let hasEnded = false;
  const read = async () => {
    for (const table of tables) await service.query(`SELECT FROM ${table} LIMIT 1`);
    for (const { name } of writable.rows) await service.query(`DELETE FROM ${name} WHERE false`);
    return hasEnded;
  };
  await Promise.all([
    until('the work has ended', read, 3 * hangMs, 100).finally(() => service.end()),
    work(() => dump.query('COMMIT')).finally(() => {
      hasEnded = true;
      dump.release(true);
    }),
  ]);
}

type Slow = SlowRun & {
  readonly worker: Worker;
  isRunning: boolean;
  readonly copiedTo: Set<Worker>;
};

/** Follows the slow handlers of all workers, and collects what the workers log. */
function observations() {
  const slow: Slow[] = [];
  const logged: (Report & { said: 'logged'; readonly worker: Worker })[] = [];
  const onReport = (report: Report, worker: Worker) => {
    if (report.said === 'logged') logged.push({ ...report, worker });
    if (report.said === 'slow')
      slow.push({ ...report, worker, isRunning: true, copiedTo: new Set() });
    if (report.said !== 'copy' && report.said !== 'slow ended') return;
    for (const run of slow) {
      if (!run.isRunning || run.key !== report.key || run.consumer !== report.consumer) continue;
      if (report.said === 'copy') run.copiedTo.add(worker);
      else if (run.worker === worker) run.isRunning = false;
    }
  };
  return { slow, logged, onReport };
}

/** Starts two workers of `first` on full tables that this version has written, under load. */
async function startFleet(first: Version) {
  const database = await watchedPostgres({ shared_buffers: '512MB', max_wal_size: '4GB' });
  const { owner } = database;
  const rows = async (text: string) => (await owner.query(text)).rows;
  const emulator = await startEmulator({ faults: { seed, rules: [] } });
  const pubsub = pubsubClient({ name: 'embedded', address: emulator.pubsub.address }, projectId);
  onTestFinished(() => pubsub.close().finally(emulator.close));
  const [orders] = await pubsub.createTopic(topic);
  for (const consumer of consumers) await orders.createSubscription(consumer);
  const env = {
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    METADATA_SERVER_DETECTION: 'none',
  };
  const migrate = (version: Version) =>
    startCommand(version, 'migrate', { ...env, DATABASE_URL: database.ownerUrl });
  const { slow, logged, onReport } = observations();
  const start = workersOn(database.serviceUrl, env, onReport);
  const figures: string[] = [];
  onTestFinished(() => console.log(figures.join('\n')));

  let [stepBeganMs, bookedBefore] = [performance.now(), 0];
  const bookings = async () => Number((await rows('SELECT count(*) FROM ledger'))[0].count);
  const endStep = async (title: string) => {
    const [nowMs, booked] = [performance.now(), await bookings()];
    figures.push(
      `${title}: ${((nowMs - stepBeganMs) / 1_000).toFixed(1)} s, ${booked - bookedBefore} bookings`,
    );
    [stepBeganMs, bookedBefore] = [nowMs, booked];
  };

  // The first version creates the schema, and writes the rows that are copied to fill the tables.
  await migrate(first).done;
  await owner.query(ledgerTables);
  await database.grant();
  let [older, newer] = await Promise.all([start(first), start(first)]);
  await older.tell('seed');
  await expect.poll(bookings).toBe(2 * consumers.length);
  await untilAcked(emulator, projectId, ...consumers);
  const counts = await copyRows(owner, rowCount);
  expect(Object.values(counts).reduce((sum, count) => sum + count)).toBeGreaterThanOrEqual(
    rowCount,
  );
  await owner.query('TRUNCATE ledger');
  await endStep(
    `copying ${Object.entries(counts)
      .map(([table, count]) => `${count} ${table}`)
      .join(', ')}`,
  );

  emulator.faults.replace([
    { kind: 'duplicate', probability: 0.1 },
    { kind: 'reorder', probability: 0.05, delayMs: 500 },
  ]);
  const tellAll = (command: 'publish' | 'rest' | 'slow') =>
    Promise.all([older, newer].map((worker) => worker.tell(command)));
  await tellAll('publish');

  /** One step of a rolling deployment: a new worker starts, and then the oldest shuts down. */
  async function replaceOldest(version: Version) {
    const leaving = older;
    [older, newer] = [newer, await start(version)];
    await newer.tell('publish');
    await leaving.stop();
  }

  /** The changelog's step after a rollback. The entries are made older, which saves its minute. */
  async function repairDelays() {
    await tellAll('rest');
    await owner.query(
      "UPDATE pubsub_toolkit.delays SET written_at = written_at - interval '1 minute'",
    );
    const variables = { ...env, STORE: 'postgres', DATABASE_URL: database.serviceUrl };
    const { lines, done } = startCommand(previousRelease, 'delay repair', variables);
    await done;
    figures.push(`delay repair: ${lines.at(-1)}`);
    await tellAll('publish');
  }

  const publishCopy = ({ text, attributes }: Pick<SlowRun, 'text' | 'attributes'>) =>
    orders.publishMessage({ data: Buffer.from(text), attributes: { ...attributes, copy: 'yes' } });

  /**
   * Both workers run slow handlers, and each receives duplicates of the other's running messages.
   * They also receive duplicates of finished messages.
   */
  async function runSlowHandlers() {
    const finished = [...slow];
    const current = () => slow.slice(finished.length);
    await tellAll('slow');
    const old = liveStreams.map((name) => ({
      text: 'order',
      attributes: { 'ptk-key': `${name}-plain` },
    }));
    await Promise.all([...finished, ...old].map(publishCopy));
    const runs = 2 * 2 * consumers.length;
    await until(
      'the slow handlers have ended',
      async () => {
        const running = current().filter(({ isRunning }) => isRunning);
        // Publishes more duplicates of the running messages on every poll, in case a handler's
        // lease has expired since the last poll.
        await Promise.all(running.map(publishCopy));
        return running.length === 0 && current().length >= runs;
      },
      undefined,
      400,
    );
  }

  /** Checks every booking, once the workers have finished all messages. */
  async function expectDrained() {
    await tellAll('rest');
    const isFinished = async () =>
      consumers.every(
        (name) => emulator.pubsub.backlog(`projects/${projectId}/subscriptions/${name}`) === 0,
      ) && (await ledgerFaults(owner, consumers)).lost.length === 0;
    // A timeout is not thrown here, because the assertions below show what is missing.
    const hasFinished = await until('all is booked', isFinished, 150_000, 500).then(
      () => true,
      () => false,
    );
    await endStep('draining');

    const [waits, errors] = [await database.lockWaits(), await database.errors()];
    const crossings = slow.flatMap(({ worker: { version }, stream, copiedTo }) =>
      [...copiedTo].some((other) => other.version !== version)
        ? `${version} ${stream ? 'with' : 'without'} a stream`
        : [],
    );
    const handovers = await rows(`SELECT FROM ledger a JOIN ledger b USING (consumer, stream)
    WHERE b.predecessors = a.predecessors + 1 AND split_part(a.worker, ' ', 1) <> split_part(b.worker, ' ', 1)`);
    figures.push(
      `${(await rows('SELECT FROM orders')).length} messages, ${await bookings()} bookings, ${handovers.length} handovers of a stream between the versions`,
      `${slow.length} slow handlers; with a duplicate at the other version: ${tally(crossings)}`,
      `${waits.length} lock waits over ${shortestLoggedWaitMs} ms; the longest:`,
      ...waits
        .slice(0, 3)
        .map(
          ({ ms, application, statement: text }) =>
            `  ${ms} ms, ${application}: ${text.slice(0, 120)}`,
        ),
      `errors on the server: ${tally(errors)}`,
      `logged: ${tally(logged.map(({ worker, text }) => `${text} (${worker.version})`))}`,
    );
    expect.soft(await ledgerFaults(owner, consumers)).toEqual(noFaults);
    expect.soft(hasFinished).toBe(true);
    expect.soft(tooLong(waits)).toEqual([]);
    expect.soft(errors.filter((text) => text.includes('deadlock'))).toEqual([]);
    expect.soft(logged.filter(({ level }) => level === 'error')).toEqual([]);
    expect.soft(await rows('SELECT key, reason FROM pubsub_toolkit.dead_letters_view')).toEqual([]);
    expect.soft(handovers.length).toBeGreaterThan(0);
    return { crossings: new Set(crossings).size, longWaits: tooLong(waits).length };
  }

  return {
    database,
    rows,
    migrate,
    figures,
    endStep,
    tellAll,
    replaceOldest,
    repairDelays,
    runSlowHandlers,
    expectDrained,
    stopAll: () => Promise.all([older.stop(), newer.stop()]),
    async startAll(version: Version) {
      [older, newer] = await Promise.all([start(version), start(version)]);
      await tellAll('publish');
    },
    async untilBooked(count: number) {
      const before = await bookings();
      await expect.poll(bookings, { interval: 200 }).toBeGreaterThan(before + count);
    },
  };
}

const timeout = 900_000;

test('the data of 0.3.0 is migrated without blocking a statement for a second, and nothing is lost, repeated or reordered', {
  timeout,
}, async () => {
  const fleet = await startFleet('0.3.0');
  const { database, endStep } = fleet;
  await fleet.untilBooked(40);
  await fleet.stopAll();
  await endStep('0.3.0 alone');

  await behindDump(database, async (endDump) => {
    const { lines, done } = fleet.migrate('current');
    await until('the migration waits', () => lines.some((line) => line.includes('waiting for')));
    // Long enough for a statement that queues behind the migration to exceed the limit.
    await database.owner.query('SELECT pg_sleep(1.2)');
    await endDump();
    await done;
  });
  expect(await fleet.rows('SELECT name FROM pubsub_toolkit.schema_changes')).not.toEqual([]);
  await endStep('migration behind a dump');

  await fleet.startAll('current');
  await fleet.runSlowHandlers();
  await endStep('current alone');
  await fleet.expectDrained();
  await fleet.stopAll();
});

test(`a rolling upgrade from ${previousRelease} and a rollback lose, repeat and reorder nothing, and block no statement for a second`, {
  timeout,
}, async () => {
  const fleet = await startFleet(previousRelease);
  const { database, endStep } = fleet;
  for (const [title, version] of deployments) {
    // A rollback repeats the old deployment, including its migration.
    await fleet.migrate(version).done;
    await fleet.replaceOldest(version);
    await fleet.runSlowHandlers();
    await endStep(`${title}, both versions`);
    await fleet.replaceOldest(version);
    await fleet.untilBooked(40);
    if (version === previousRelease) await fleet.repairDelays();
    await endStep(`${title}, ${version} alone`);
  }
  const { crossings, longWaits } = await fleet.expectDrained();
  expect.soft(crossings).toBe(4);

  // A control: checks that the measurement of lock waits does detect a migration that blocks the
  // workers.
  await blockWith(database.owner, 'ALTER TABLE pubsub_toolkit.streams ADD blocking integer', () =>
    fleet.tellAll('publish'),
  );
  await fleet.stopAll();
  const blocked = tooLong(await database.lockWaits()).length;
  fleet.figures.push(`control, a blocking ALTER TABLE: ${blocked} waits over ${longestWaitMs} ms`);
  expect(blocked).toBeGreaterThan(longWaits);
});
