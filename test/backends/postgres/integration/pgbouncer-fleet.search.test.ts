/**
 * Many instances share a small PgBouncer pool. One `connect` with its own pool stands for an
 * instance. Real: Postgres, PgBouncer and the toolkit's timeouts. Emulated: Pub/Sub.
 */

import pg from 'pg';
import { expect, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../../../src/entry/emulator.ts';
import { connect, deadLetter, type Outgoing } from '../../../../src/entry/index.ts';
import { postgres } from '../../../../src/entry/postgres.ts';
import { migrationScript } from '../../../../src/shared/backends/postgres/migrations/migration-sql.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { pubsubClient } from '../../../support/clients/targets.ts';
import { searchSize, seed } from '../../../support/runner/seed.ts';
import { startPgBouncer } from '../../../support/servers/pgbouncer.ts';
import { hangMs, until } from '../../../support/time/until.ts';
import {
  book,
  ledgerFaults,
  ledgerTables,
  noFaults,
  recordOrder,
} from '../support/postgres-ledger.ts';
import { tally, watchedPostgres } from '../support/postgres-watched.ts';

const { instanceCount, serverConnections, rounds, sharedStreams } = searchSize({
  usual: { instanceCount: 10, serverConnections: 2, rounds: 2, sharedStreams: 4 },
  search: { instanceCount: 50, serverConnections: 10, rounds: 4, sharedStreams: 20 },
});
const delayMs = 1_000;
const projectId = 'shop';
const topicOf = { billing: 'orders', audit: 'orders', mailing: 'receipts' };
const consumers = Object.keys(topicOf);
const retry = { attempts: 3, minMs: 100, maxMs: 500 };

/**
 * On a busy machine, the emulator responds late, and the outbox relay then publishes again. This
 * function recognizes the log entry for that case.
 */
const isSlowPublish = (fields: object): boolean =>
  /^(publish|topic \S+) (gave no answer|is not responding)|DEADLINE_EXCEEDED/.test(
    Object(fields).reason,
  );

const upTo = (count: number) => Array.from({ length: count }, (_, index) => index);

test(`${instanceCount} instances on a PgBouncer pool of ${serverConnections} handle every message once and in order, without a deadlock or timeout`, {
  timeout: 600_000,
}, async () => {
  const database = await watchedPostgres();
  const { owner, role } = database;
  const rows = async (text: string) => (await owner.query(text)).rows;
  await owner.query(migrationScript('pubsub_toolkit'));
  await owner.query(`${ledgerTables}; ALTER ROLE ${role} SET statement_timeout = '20s';
    ALTER ROLE ${role} SET idle_in_transaction_session_timeout = '60s'`);
  await database.grant();
  const bouncer = await startPgBouncer(database.serviceUrl, { serverConnections });
  onTestFinished(bouncer.stop);
  const emulator = await startEmulator({
    faults: {
      seed,
      rules: [
        { kind: 'duplicate', probability: 0.1 },
        { kind: 'reorder', probability: 0.05, delayMs: 500 },
      ],
    },
  });
  onTestFinished(emulator.close);
  const pubsub = pubsubClient({ name: 'embedded', address: emulator.pubsub.address }, projectId);
  for (const topic of new Set(Object.values(topicOf))) await pubsub.createTopic(topic);
  for (const [name, topic] of Object.entries(topicOf)) await pubsub.createSubscription(topic, name);
  await pubsub.close();

  const logged: { text: string; fields: object }[] = [];
  const keep = (fields: object, text: string) => void logged.push({ text, fields });
  const pools: pg.Pool[] = [];
  const closers: (() => Promise<void>)[] = [];
  onTestFinished(async () => void (await Promise.all(closers.map((close) => close()))));
  /** The messages handled by the subscription `audit`, whose handler has no transaction. */
  const audited: { key: string | undefined; stream: string | undefined }[] = [];
  const receipts = new Set<string | undefined>();
  const early: unknown[] = [];
  const dead: string[] = [];
  let [failures, open, mostOpen] = [0, 0, 0];

  async function startInstance(index: number) {
    const name = `instance-${index}`;
    const pool = new pg.Pool({ connectionString: bouncer.url, query_timeout: 30_000 });
    pool.on('connect', (client) => client.on('error', (error) => keep({}, error.message)));
    pools.push(pool);
    const ptk = await connect({
      projectId,
      emulator,
      create: false,
      database: postgres(pool, { listen: false }),
      log: { ...silentLog, warn: keep, error: keep },
    });
    closers.push(() => ptk.close().finally(() => pool.end()));

    await ptk.subscribe(
      'billing',
      async (message, { transaction, attempt, send }) => {
        const { key, stream, attributes } = message;
        if (Date.now() < Number(attributes.due)) early.push(key);
        // Tracks how many handlers are open at once. The test wants them to hold all of PgBouncer's
        // server connections, and then each to need another write.
        mostOpen = Math.max(mostOpen, ++open);
        await book(transaction, 'billing', message, name)
          .then(() => transaction.query('SELECT pg_sleep($1)', [attributes.seconds ?? 0]))
          .finally(() => open--);
        await send({
          topic: 'receipts',
          stream: stream && `receipts/${stream}`,
          json: { key, stream },
        });
        const text = message.text();
        if (text === 'rejected') return deadLetter('refused', 'planned');
        if (text === 'order' || (text === 'fails once' && attempt > 1)) return;
        failures++;
        throw new Error('planned failure');
      },
      { topic: 'orders', transaction: true, retry },
    );
    await ptk.subscribe(
      'mailing',
      async (message, { transaction }) => {
        const order = message.json() as Outgoing;
        await book(transaction, 'mailing', order, name);
        receipts.add(order.key);
      },
      { topic: 'receipts', transaction: true },
    );
    await ptk.subscribe(
      'audit',
      (message) => {
        const { key, stream } = message;
        if (['order', 'fails once'].includes(message.text())) audited.push({ key, stream });
      },
      { topic: 'orders' },
    );

    const publishIn = async (transaction: pg.PoolClient, messages: readonly Outgoing[]) => {
      await ptk.publish('orders', messages, { transaction });
      for (const message of messages) await recordOrder(transaction, message);
    };

    const untilReceipt = ({ key }: Outgoing) =>
      until(`${key} has a receipt`, () => receipts.has(key), hangMs, 100);

    /**
     * Publishes this instance's messages. Those that will be dead-lettered come first, from all
     * instances at once. The instance then waits for the handlers' receipts as it publishes, so
     * that the queue in PgBouncer does not grow without bounds on a slow machine.
     */
    async function publishAll() {
      const own = `own-${index}`;
      const doomed = [
        { key: `${name}/rejected`, stream: own, text: 'rejected', attributes: { seconds: '0.3' } },
        { key: `${name}/poison`, text: 'always fails' },
      ];
      dead.push(...doomed.map(({ key }) => key));
      await ptk.publish('orders', doomed);
      for (const round of upTo(rounds)) {
        const n = index + round;
        const message = (kind: string, fails: boolean) => ({
          key: `${name}/${round}/${kind}`,
          text: fails ? 'fails once' : 'order',
        });
        const client = await pool.connect();
        try {
          await client.query('BEGIN');
          await publishIn(client, [
            { ...message('shared', n % 7 === 0), stream: `shared-${n % sharedStreams}` },
          ]);
          await client.query(n % 10 === 0 ? 'ROLLBACK' : 'COMMIT');
        } finally {
          client.release();
        }
        const plain = message('plain', n % 7 === 1);
        await ptk.transaction((transaction) =>
          publishIn(transaction, [
            plain,
            {
              ...message('delayed', n % 7 === 2),
              delayMs,
              attributes: { due: String(Date.now() + delayMs) },
            },
          ]),
        );
        await untilReceipt(plain);
        const direct = { ...message('direct', n % 7 === 3), stream: own };
        await ptk.publish('orders', direct);
        await recordOrder(pool, direct);
        await untilReceipt(direct);
      }
    }
    return publishAll;
  }

  const publishers = await Promise.all(upTo(instanceCount).map(startInstance));
  const startMs = performance.now();
  const published = await Promise.allSettled(publishers.map((publishAll) => publishAll()));
  const clients = pools.reduce((sum, pool) => sum + pool.totalCount, 0);
  const letters = async () =>
    (await rows('SELECT key FROM pubsub_toolkit.dead_letters_view')).map(({ key }) => key).sort();
  const orders = await rows('SELECT key, stream FROM orders ORDER BY line');
  const isFinished = async () =>
    audited.length >= orders.length &&
    consumers.every(
      (name) => emulator.pubsub.backlog(`projects/${projectId}/subscriptions/${name}`) === 0,
    ) &&
    (await ledgerFaults(owner, ['billing', 'mailing'])).lost.length === 0 &&
    (await letters()).length >= dead.length;
  // A timeout is not thrown here, because the assertions below show what is missing.
  const hasFinished = await until('all is booked', isFinished, hangMs, 500).then(
    () => true,
    () => false,
  );

  const errors = await database.errors();
  const sessions = await rows(`SELECT FROM pg_stat_activity WHERE usename = '${role}'`);
  const workers = await rows('SELECT DISTINCT worker FROM ledger');
  const seconds = (performance.now() - startMs) / 1_000;
  console.log(
    [
      `${instanceCount} instances with ${clients} connections in their pools, besides the toolkit's own; ${sessions.length} server connections`,
      `${orders.length} messages and as many receipts, ${failures} planned failures and ${dead.length} dead letters in ${seconds.toFixed(1)} s`,
      `${workers.length} instances booked; up to ${mostOpen} billing transactions were open at once`,
      `longest lock wait: ${(await database.lockWaits())[0]?.ms ?? 0} ms; errors on the server: ${tally(errors)}`,
      `logged: ${tally(logged.map(({ text }) => text))}`,
    ].join('\n'),
  );
  const byStream = (all: typeof audited) => {
    const { '': unordered = [], ...streams } = Object.groupBy(all, ({ stream }) => stream ?? '');
    const keys = (some: typeof audited = []) => some.map(({ key }) => key);
    return {
      ...Object.fromEntries(Object.entries(streams).map(([name, some]) => [name, keys(some)])),
      '': keys(unordered).sort(),
    };
  };
  expect.soft(published.filter(({ status }) => status === 'rejected')).toEqual([]);
  expect.soft(await ledgerFaults(owner, ['billing', 'mailing'])).toEqual(noFaults);
  expect.soft(byStream(audited)).toEqual(byStream(orders));
  expect.soft(await letters()).toEqual(dead.sort());
  expect.soft(hasFinished).toBe(true);
  expect.soft(early).toEqual([]);
  expect
    .soft(errors.filter((text) => /deadlock|(statement|transaction) timeout/.test(text)))
    .toEqual([]);
  const unexpected = logged.filter(
    ({ text, fields }) => !/^handler failed|dead letter/.test(text) && !isSlowPublish(fields),
  );
  expect.soft(unexpected.slice(0, 5)).toEqual([]);
  expect.soft(sessions).toHaveLength(serverConnections);
});
