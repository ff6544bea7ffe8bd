/**
 * Simulates months of a shop that uses one stream per order; `test:search` simulates a whole year.
 * One of the publisher and the subscriber uses Firestore, and the other Postgres. Both run for only
 * a few minutes of each simulated week, which avoids simulating their polls in between.
 */

import { readFileSync } from 'node:fs';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { manualTime, startEmulator } from '../../../src/entry/emulator.ts';
import { connect, type Toolkit } from '../../../src/entry/index.ts';
import { postgres } from '../../../src/entry/postgres.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import { dropSchemas, schemaOf, testPool } from '../../support/databases/postgres-schemas.ts';
import { stretchSystemTimeouts } from '../../support/time/patient-system.ts';

afterAll(dropSchemas);

type Kind = 'firestore' | 'postgres';
type Retention = { readonly publisherDays?: number; readonly subscriberDays?: number };

const daySeconds = 86_400;
const weekMs = 7 * daySeconds * 1_000;
/**
 * All database timeouts are longer than this. Unlike shorter timers, they run on the real clock.
 */
const shortestTimeoutMs = 6_000;
const ordersPerWeek = 4;
const gapTimeoutMs = 30_000;
/**
 * A consumer's position in a stream is kept for longer than its subscription retains messages, so
 * `shipping` keeps its positions longer than `billing`.
 */
const messageRetentionDays = { billing: 7, shipping: 31 };
const consumers = Object.keys(messageRetentionDays);
const retention = { publisherDays: 18, subscriberDays: 9 };
/**
 * Three orders of each week get another message `afterWeeks` later, when some of their records have
 * expired. `sequence` is the number that this message must get: 1 if the publisher's counter has
 * expired. `cursors` lists the consumers that must still have a position in the stream.
 */
const returns = [
  { afterWeeks: 2, sequence: 4, cursors: ['shipping'] },
  { afterWeeks: 4, sequence: 1, cursors: ['shipping'] },
  { afterWeeks: 6, sequence: 1, cursors: [] },
];
/**
 * The week from which the database stops growing: by then the records of the first orders that got
 * a later message, and the records with a time to live, have begun to expire.
 */
const settledWeek = 14;
const weeksWithRetention = 53;

const { fieldOverrides } = JSON.parse(
  readFileSync(new URL('../../../terraform/firestore.indexes.json', import.meta.url), 'utf8'),
) as { fieldOverrides: { collectionGroup: string; fieldPath: string; ttl?: boolean }[] };
const ttlPolicies = fieldOverrides
  .filter(({ ttl }) => ttl)
  .map(({ collectionGroup, fieldPath }) => ({ collectionGroup, field: fieldPath }));

/** The number of rows by table or collection, so that a failure names what has grown. */
type Rows = Record<string, number>;

async function rowsInEveryTable(schema: string): Promise<Rows> {
  const tables = await testPool().query(
    "select tablename from pg_tables where schemaname = $1 and tablename <> 'schema_changes'",
    [schema],
  );
  const counts = tables.rows.map(
    ({ tablename }) => `(select count(*)::int from ${schema}.${tablename}) as ${tablename}`,
  );
  return (await testPool().query(`select ${counts.join(', ')}`)).rows[0];
}

async function runShop(
  kinds: Record<'publisher' | 'subscriber', Kind>,
  weeks: number,
  { publisherDays, subscriberDays }: Retention,
) {
  stretchSystemTimeouts(shortestTimeoutMs);
  const projectId = newProjectId();
  const emulator = await startEmulator({ time: manualTime() });
  const open: Toolkit[] = [];
  const closeAll = () => Promise.all(open.splice(0).map((ptk) => ptk.close()));
  onTestFinished(() => closeAll().then(() => emulator.close()));
  const start = async (kind: Kind, streamRetentionDays: number | undefined) => {
    const ptk = await connect({
      projectId,
      emulator,
      log: silentLog,
      streamRetentionDays,
      ...(kind === 'postgres' && {
        database: postgres(testPool(), { schema: schemaOf(projectId) }) as never,
      }),
    });
    open.push(ptk);
    return ptk;
  };
  const countDocuments = (path: string) =>
    [path.split('/').at(-1), Object.keys(emulator.firestore.collection(path)).length] as const;
  const countRows = async (kind: Kind): Promise<Rows> =>
    kind === 'firestore'
      ? Object.fromEntries(emulator.firestore.collections().map(countDocuments))
      : rowsInEveryTable(schemaOf(projectId));

  /** The events of each order, as published and as each consumer has handled them. */
  const published: Record<string, string[]> = {};
  const handled: Record<string, typeof published> = {};
  const returned: (typeof returns)[number][] = [];
  const rows = { publisher: [] as Rows[], subscriber: [] as Rows[] };

  for (let week = 0; week < weeks; week++) {
    const shop = await start(kinds.publisher, publisherDays);
    const service = await start(kinds.subscriber, subscriberDays);
    if (week === 0) {
      const [topic] = await shop.pubsub.createTopic('orders');
      for (const [name, days] of Object.entries(messageRetentionDays))
        await topic.createSubscription(name, {
          messageRetentionDuration: { seconds: days * daySeconds },
        });
    }
    for (const consumer of consumers)
      await service.subscribe(
        consumer,
        (message) => {
          const [stream, orders] = [String(message.stream), handled[consumer] ?? {}];
          handled[consumer] = orders;
          orders[stream] = [...(orders[stream] ?? []), message.text()];
        },
        { fifo: { gapTimeoutMs } },
      );
    await Promise.all([shop.tick(), service.tick()]);
    await emulator.firestore.sweep(ttlPolicies);

    const publish = (stream: string, events: string[]) => {
      published[stream] = [...(published[stream] ?? []), ...events];
      return shop.publish(
        'orders',
        events.map((text) => ({ stream, key: `${stream}/${text}`, text })),
      );
    };
    for (let order = 0; order < ordersPerWeek; order++)
      await publish(`order-${week}-${order}`, ['placed', 'paid', 'shipped']);
    for (const [order, { afterWeeks }] of returns.entries()) {
      if (week < afterWeeks) continue;
      const stream = `order-${week - afterWeeks}-${order}`;
      const cursors: string[] = [];
      for (const consumer of consumers)
        if ((await service.streams.status(consumer, stream)).state !== 'unknown')
          cursors.push(consumer);
      const [first] = await publish(stream, ['returned', 'refunded']);
      returned.push({ afterWeeks, sequence: Number(first?.sequence), cursors });
    }
    await shop.settled();
    await service.settled();
    expect(handled.billing, `week ${week}`).toEqual(published);
    // `shipping` retains messages for longer than the publisher keeps a stream's counter. So when
    // the numbering starts again, `shipping` first waits for late messages with the old numbering.
    await emulator.time.advance(4 * gapTimeoutMs);
    await service.settled();
    expect(handled, `week ${week}`).toEqual({ billing: published, shipping: published });

    // A delivery that meets a busy stream stores a timer, which stays until it is due a minute later.
    await emulator.time.advance(4 * gapTimeoutMs);
    await service.settled();

    rows.publisher.push(await countRows(kinds.publisher));
    rows.subscriber.push(await countRows(kinds.subscriber));
    await closeAll();
    await emulator.time.advance(weekMs);
  }
  return { rows, returned };
}

/** How the number of rows has changed from each week to the next. */
function growthOf(weeks: readonly Rows[]): number[] {
  const totals = weeks.map((rows) => Object.values(rows).reduce((sum, count) => sum + count, 0));
  return totals
    .slice(settledWeek)
    .map((total, index) => total - Number(totals[settledWeek + index - 1]));
}

const directions = [
  { publisher: 'postgres', subscriber: 'firestore' },
  { publisher: 'firestore', subscriber: 'postgres' },
] as const;

describe.each(directions)(
  'one stream per order, from $publisher to $subscriber',
  { timeout: 600_000 },
  (kinds) => {
    test('with a retention, stored rows stay flat, and expired streams continue in order', async () => {
      const { rows, returned } = await runShop(kinds, weeksWithRetention, retention);
      for (const weeks of [rows.publisher, rows.subscriber])
        expect(weeks.slice(settledWeek)).toEqual(
          Array(weeksWithRetention - settledWeek).fill(weeks[settledWeek - 1]),
        );
      for (const expected of returns)
        expect(returned.filter(({ afterWeeks }) => afterWeeks === expected.afterWeeks)).toEqual(
          Array(weeksWithRetention - expected.afterWeeks).fill(expected),
        );
    });

    // Shows that the row counts do grow without a retention, so the test above is able to fail.
    test('without a retention, each order leaves a counter, and a cursor for each consumer', async () => {
      const { rows } = await runShop(kinds, settledWeek + 3, {});
      expect([growthOf(rows.publisher), growthOf(rows.subscriber)]).toEqual([
        Array(3).fill(ordersPerWeek),
        Array(3).fill(ordersPerWeek * consumers.length),
      ]);
    });
  },
);
