import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { promisify } from 'node:util';
import { expect, inject, test } from 'vitest';
import { connections, createSubscription } from '../support/connected.ts';
import { newPool, testPool } from '../support/postgres-schemas.ts';

const { connectedAnew, emulator, waitingKeys } = connections();

test('the outbox example commits its order, and has published its message when it ends', async () => {
  const ptk = await connectedAnew();
  await createSubscription(ptk, 'orders');
  // A database of its own, because the example uses the default schema.
  const url = new URL(inject('postgresUrl'));
  url.pathname = `example_${randomUUID().slice(0, 8)}`;
  await testPool().query(`create database ${url.pathname.slice(1)}`);
  const pool = newPool({ connectionString: url.href });
  await pool.query('create table orders (id text)');

  const env = { ...process.env, ...emulator().env, GOOGLE_CLOUD_PROJECT: ptk.projectId, DATABASE_URL: url.href };
  await promisify(execFile)(process.execPath, ['examples/postgres-outbox.mjs'], { env });

  expect((await pool.query('select id from orders')).rows).toEqual([{ id: 'order-17' }]);
  expect(waitingKeys('orders')).toEqual(['order-17/placed']);
});
