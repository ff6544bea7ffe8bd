import { DatabaseSync } from 'node:sqlite';
import { expect } from 'vitest';
import { sqlRecordStore } from '../../examples/sql-store.ts';
import { postgres } from '../../src/entry/postgres.ts';
import { defaultSchema } from '../../src/shared/backends/postgres/decide.ts';
import { migrationScript } from '../../src/shared/backends/postgres/migrations/migration-sql.ts';
import { textOf } from '../rules/source.ts';
import { newDatabase } from './database.ts';
import { type Deployment, eventually, example, orders, publishTwice } from './example.ts';
import { evaluating, replaced, startProgram, suffixes, withBurst } from './program.ts';

/**
 * Starts the consumer example. Only the emulator's default mode lets it create its own schema,
 * topic and subscription, so on other targets this function creates them.
 */
async function startConsumer(deployment: Deployment) {
  const database = await newDatabase(
    'create table orders (id text); create table ledger (event text)',
  );
  deployment.databases.push(postgres(database.pool));
  const ptk = await deployment.observer();
  if (deployment.target !== 'default') {
    await database.pool.query(migrationScript(defaultSchema));
    await ptk.pubsub.createTopic('orders');
    await ptk.pubsub.createSubscription('orders', 'ledger');
  }
  const consumer = startProgram(deployment, ['examples/postgres-consumer.mjs'], database.variables);
  await eventually(() => consumer.printed).toContain('ready');
  return { ...database, ptk, consumer };
}

example('postgres-consumer.mjs', 'each order is booked once', async (deployment) => {
  const { ptk, consumer, column } = await startConsumer(deployment);
  await publishTwice(ptk, 'orders', orders);
  const keys = orders.map(({ key }) => key).sort();
  await eventually(() => column('select event from ledger')).toEqual(keys);
  await consumer.finish('SIGTERM');
  expect(await column('select event from ledger')).toEqual(keys);
});

example(
  'postgres-outbox.mjs',
  'orders commit, and are published before it ends',
  async (deployment) => {
    const { ptk, consumer, column, variables } = await startConsumer(deployment);
    // Stops the consumer, because its outbox relay could otherwise publish the orders for the
    // example.
    await consumer.finish('SIGTERM');
    const keys = new Set<unknown>();
    await ptk.subscribe('audit', ({ key }) => void keys.add(key), { topic: 'orders' });
    const text = withBurst(textOf('examples/postgres-outbox.mjs'), /const client =.*^}/ms);
    await startProgram(deployment, evaluating(text), variables).finish();
    expect(await column('select id from orders')).toEqual(
      suffixes.map((suffix) => `order-17${suffix}`).sort(),
    );
    const events = suffixes.map((suffix) => `order-17${suffix}/placed${suffix}`).sort();
    await eventually(() => [...keys].sort()).toEqual(events);
    startProgram(deployment, ['examples/postgres-consumer.mjs'], variables);
    await eventually(() => column('select event from ledger')).toEqual(events);
  },
);

example(
  'overview.mjs',
  'each order gets one invoice and one reminder',
  async (deployment) => {
    const { pool, column, variables } = await newDatabase(
      'create table orders (id text); create table invoices (order_id text)',
    );
    deployment.databases.push(postgres(pool));
    const text = replaced(textOf('examples/overview.mjs'), 'connect({', 'connect({ create: true,');
    startProgram(
      deployment,
      evaluating(withBurst(text, /^await ptk\.transaction.*^}\);/ms)),
      variables,
    );
    const ids = suffixes.map((suffix) => `order-17${suffix}`).sort();
    await eventually(() => column('select order_id from invoices')).toEqual(ids);
    expect(await column('select id from orders')).toEqual(ids);
    await eventually(() => column(`select key from ${defaultSchema}.delays_view`)).toEqual(ids);
  },
  { leaves: ['delayed'] },
);

example('sql-store.ts', 'as the store of keys, it drops duplicates', async ({ connect }) => {
  const db = new DatabaseSync(':memory:');
  const ptk = await connect({ store: sqlRecordStore(db) });
  const keys: unknown[] = [];
  await ptk.subscribe('orders', ({ key }) => void keys.push(key));
  await publishTwice(ptk, 'orders', orders);
  await eventually(() => keys.toSorted()).toEqual(orders.map(({ key }) => key).sort());
  expect(db.prepare('select key from records').all().length).toBeGreaterThanOrEqual(orders.length);
});
