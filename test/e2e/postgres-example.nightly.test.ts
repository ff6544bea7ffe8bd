import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { promisify } from 'node:util';
import { expect, inject, onTestFinished, test } from 'vitest';
import { connections, createSubscription } from '../support/connected.ts';
import { startNode } from '../support/node-process.ts';
import { newPool, testPool } from '../support/postgres-schemas.ts';

const { connectedAnew, emulator, waitingKeys } = connections();

test('the outbox example commits its order, publishes before it ends, and the consumer example books it', async () => {
  const ptk = await connectedAnew();
  await createSubscription(ptk, 'orders');
  // A database of its own, because the example uses the default schema.
  const url = new URL(inject('postgresUrl'));
  url.pathname = `example_${randomUUID().slice(0, 8)}`;
  await testPool().query(`create database ${url.pathname.slice(1)}`);
  const pool = newPool({ connectionString: url.href });
  await pool.query('create table orders (id text); create table ledger (line serial, event text)');

  const env = {
    METADATA_SERVER_DETECTION: 'none',
    ...emulator().env,
    GOOGLE_CLOUD_PROJECT: ptk.projectId,
    DATABASE_URL: url.href,
  };
  const lines: string[] = [];
  const consumer = startNode({ args: ['examples/postgres-consumer.mjs'], env }, (line) =>
    lines.push(line),
  );
  onTestFinished(() => void consumer.child.kill('SIGKILL'));
  await expect.poll(() => lines).toContain('ready');
  await promisify(execFile)(process.execPath, ['examples/postgres-outbox.mjs'], {
    env: { ...process.env, ...env },
  });

  expect((await pool.query('select id from orders')).rows).toEqual([{ id: 'order-17' }]);
  expect(waitingKeys('orders')).toEqual(['order-17/placed']);
  await expect
    .poll(async () => (await pool.query('select event from ledger')).rows)
    .toEqual([{ event: 'order-17/placed' }]);
  consumer.child.kill('SIGTERM');
  expect(await consumer.ended).toMatchObject({ code: 0 });
});
