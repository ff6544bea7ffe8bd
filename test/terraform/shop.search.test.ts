import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import pg from 'pg';
import { expect, onTestFinished, test } from 'vitest';
import { run } from '../../scripts/servers/processes.ts';
import { openToolkit } from '../../src/connect/open.ts';
import { root, textOf } from '../rules/source.ts';
import { runCommand } from '../support/processes/command.ts';
import { applied } from './applied.ts';
import { projectId, shopCase } from './cases.ts';
import { missingGrants } from './grants-used.ts';
import { grantsIn } from './hooks/accounts.ts';
import type { Stage } from './hooks/stage.ts';
import { blockOf, textOf as textIn } from './rules/world.ts';
import { needTerraform } from './terraform-needed.ts';

const scriptOf = (service: string) => join(root, `examples/shop/${service}.mjs`);

function urlOf({ cloudSql }: Stage, database: string, login?: string): string {
  const url = new URL(cloudSql?.postgres.url ?? '');
  url.pathname = database;
  if (login) [url.username = '', url.password = ''] = login.split(':');
  return url.href;
}

async function query(connectionString: string, sql: string): Promise<void> {
  const client = new pg.Client({ connectionString });
  await client.connect();
  await client.query(sql).finally(() => client.end());
}

/** Step 2 of the example's README. The stand-in secret of orders names the database `postgres`. */
async function prepareDatabases(stage: Stage): Promise<void> {
  await query(urlOf(stage, 'postgres'), 'CREATE DATABASE billing');
  for (const [service, database] of Object.entries({ orders: 'postgres', billing: 'billing' })) {
    const env = { DATABASE_URL: urlOf(stage, database), DATABASE_SCHEMA: `ptk_${service}` };
    const [code, , stderr] = await runCommand(['migrate'], env);
    expect(code, stderr).toBe(0);
    await query(
      env.DATABASE_URL,
      `${textOf(`examples/shop/${service}.sql`)}
      GRANT USAGE ON SCHEMA ${env.DATABASE_SCHEMA} TO toolkit;
      GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public, ${env.DATABASE_SCHEMA} TO toolkit;
      GRANT USAGE ON ALL SEQUENCES IN SCHEMA public TO toolkit`,
    );
  }
}

async function startPaymentApi(): Promise<string> {
  const server = createServer((_, response) => response.end('{"chargeId":"charge"}'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('the services of the shop work with only the variables, resources and grants of its Terraform', {
  timeout: 600_000,
}, async () => {
  const deployed = await applied(needTerraform(), shopCase, {
    prepare: prepareDatabases,
    container: (image) => ({
      script: scriptOf(image),
      env: { HOST: '127.0.0.1', REMINDER_DELAY_MS: '3600000' },
    }),
  });
  onTestFinished(deployed.close);
  const { stage, outputs } = deployed;
  const environmentOf = (service: string) =>
    stage.environment(
      Object(outputs.environments)[service],
      Object(outputs.service_accounts)[service],
    );

  const logOfBilling: string[] = [];
  const billing = await run({
    name: 'billing',
    script: scriptOf('billing'),
    env: {
      ...(await environmentOf('billing')),
      DATABASE_URL: urlOf(stage, 'billing', stage.cloudSql?.postgres.login),
      PAYMENT_API_URL: await startPaymentApi(),
    },
    untilReady: () => expect.poll(() => logOfBilling).toContain('ready'),
    onLine: (line) => logOfBilling.push(line),
  });
  onTestFinished(billing.kill);

  /** Calls a service through its Cloud Run front, as an account that may invoke it. */
  const put = async (service: string, path: string, body?: object) => {
    const { PUSH_AUDIENCE: audience = '', PUSH_ACCOUNT: email = '' } = await environmentOf(service);
    const response = await fetch(audience + path, {
      method: 'PUT',
      headers: {
        authorization: `Bearer ${await stage.emulator.identity.token({ audience, email })}`,
      },
      body: JSON.stringify(body ?? {}),
    });
    expect([response.status, await response.text()]).toEqual([204, '']);
  };
  const shipping = await openToolkit({ relay: false }, await environmentOf('shipping'));
  onTestFinished(shipping.close);
  const valuesOf = async (collection: string, field: string) =>
    (await shipping.firestore.collection(collection).get()).docs.map((one) => one.get(field));

  for (const id of ['collected', 'forgotten'])
    await put('orders', `/orders/${id}`, { customer: 'ada', cents: 100 });
  await expect.poll(() => valuesOf('customers', 'parcels')).toEqual([['collected', 'forgotten']]);
  await put('shipping', '/parcels/collected/collected');
  expect(await valuesOf('parcels', 'reminder')).toEqual(['cancelled', undefined]);
  await shipping.delays.reschedule('reminders/forgotten', { delayMs: 1_000 });
  await expect.poll(() => valuesOf('mails', 'id')).toEqual(['forgotten']);

  for (const job of ['orders-work', 'shipping-work'])
    expect(await stage.fire(job), job).toMatchObject({ status: 200 });
  expect(missingGrants(stage)).toEqual([]);
  expect(
    [...stage.log.map((entry) => JSON.stringify(entry)), ...logOfBilling].filter((line) =>
      /"severity":"(WARNING|ERROR)"/.test(line),
    ),
  ).toEqual([]);

  // Billing connects to the test's Postgres directly, so its grants on Cloud SQL are only listed.
  const grantsOfBilling = grantsIn(stage.cloud.all())
    .filter(({ account }) => account === Object(outputs.service_accounts).billing)
    .map(({ role, on }) => `${role} ${on.replace(`projects/${projectId}/`, '')}`);
  expect(grantsOfBilling.filter((grant) => /cloudsql|secret|datastore/.test(grant)).sort()).toEqual(
    [
      'roles/cloudsql.client instances/billing',
      'roles/secretmanager.secretAccessor secrets/billing-url',
    ],
  );

  const retaining = stage.emulator.pubsub
    .subscriptions()
    .filter(({ retainAckedMessages }) => retainAckedMessages)
    .map(({ name }) => name.split('/').at(-1));
  expect(retaining.sort()).toEqual(['billing', 'reminders', 'shipping']);

  const watched = stage.cloud.all('google_monitoring_alert_policy').map(({ values }) => {
    const condition = blockOf(values, 'conditions') ?? {};
    const { query } = blockOf(condition, 'condition_prometheus_query_language') ?? {};
    return `${textIn(values.display_name).split(':')[0]} ${/database="(.*?)"/.exec(textIn(query))?.[1]}`;
  });
  expect(new Set(watched)).toEqual(
    new Set(['orders postgres:ptk_orders', 'billing postgres:ptk_billing', 'shipping shipping']),
  );
});
