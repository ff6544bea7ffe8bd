import { expect, onTestFinished, test } from 'vitest';
import { listen } from '../../examples/shop/local/listen.ts';
import { startPaymentApi } from '../../examples/shop/local/payment-api.ts';
import { freePort } from '../../tools/scripts/servers/processes.ts';
import { installMs } from '../package/fresh-project.ts';
import { textOf } from '../rules/source.ts';
import { otlpEndpoint, seriesOf } from '../shop/otlp.ts';
import { isListening } from '../support/clients/open-request.ts';
import { longProbe } from '../support/data/long-probe.ts';
import { runCommand } from '../support/processes/command.ts';
import { expectAlerts } from '../support/servers/prometheus.ts';
import { missingGrants } from '../terraform/grants-used.ts';
import { rulesFileOf } from '../terraform/policy-rules.ts';
import { emptyProject } from './support/empty-project.ts';
import { builtClone } from './support/folders.ts';
import { section } from './support/page.ts';
import { stepsOf } from './support/steps.ts';
import { openTerminal } from './support/terminal.ts';

const path = 'examples/shop/terraform/README.md';
const services = ['orders', 'billing', 'shipping'];
const polled = <T>(read: () => T) => expect.poll(read, { interval: 500, timeout: 120_000 });

/** Runs the page's numbered steps. The proxy, the payment API and the OTLP endpoint are on loopback. */
async function deploy() {
  const [payments, otlp, proxyPort] = [
    await startPaymentApi(() => 1),
    otlpEndpoint(),
    await freePort(),
  ];
  const collector = await listen(otlp.listener);
  for (const { close } of [payments, collector]) onTestFinished(close);
  const overrides = { OTEL_EXPORTER_OTLP_ENDPOINT: collector.url, HOST: '127.0.0.1' };
  const project = await emptyProject({ containerOverrides: overrides });
  const { stage, hosting } = project;
  const terminal = await openTerminal(project, hosting, builtClone(), {
    env: { no_proxy: '127.0.0.1' },
  });
  const { run } = terminal;

  const install = section('docs/install.md', 'Add the package to a project');
  await run(install.command('npm pack'));
  await run(install.block('sh', 'npm install'));
  const page = textOf(path)
    .replaceAll('5433', String(proxyPort))
    .replace('https://payments.example.com', payments.url);
  for (const { code } of stepsOf(page).filter(({ heading }) => /^\d/.test(heading))) {
    await run(code);
    if (code.startsWith('cloud-sql-proxy')) await polled(() => isListening(proxyPort)).toBe(true);
  }

  const state = JSON.parse(await run('cat terraform/terraform.tfstate'));
  const { environments, service_accounts: accounts } = state.outputs;
  const token = await run('gcloud auth print-identity-token');
  return {
    ...terminal,
    stage,
    hosting,
    payments,
    state,
    points: () => otlp.requests.flatMap(({ points }) => points),
    query: async (sql: string) => (await run('psql "$SERVER_URL/orders" -Atc "$1"', sql)).trim(),
    async put(service: string, route: string, body = {}) {
      const headers = { authorization: `Bearer ${token}` };
      const request = { method: 'PUT', headers, body: JSON.stringify(body) };
      expect((await fetch(stage.fronts.get(service)?.url + route, request)).status).toBe(204);
    },
    /**
     * The environment of a service's container, including its service account and its database
     * login.
     */
    async environmentOf(service: string) {
      const deployed = stage.cloud
        .all('google_cloud_run_v2_service')
        .find(({ values }) => values.name === service);
      const secret = `projects/my-project/secrets/${service}-url`;
      const [template] = Object(deployed?.values.template);
      return {
        ...(await stage.environment(environments.value[service], accounts.value[service])),
        ...(service !== 'shipping' && {
          DATABASE_URL: await hosting.secretVariable({ secret }, template),
        }),
        ...longProbe,
        ...overrides,
      };
    },
  };
}

type Shop = Awaited<ReturnType<typeof deploy>>;

function checkResources({ state, stage }: Shop) {
  const resources: {
    type: string;
    module?: string;
    name: string;
    instances: { dependencies: string[] }[];
  }[] = state.resources;
  const prerequisites = resources
    .filter(({ type }) => /^google_(project_iam|secret_manager|firestore_index)/.test(type))
    .map(({ module, type, name }) => `${module?.replace('[0]', '')}.${type}.${name}`);
  expect(
    resources
      .filter(({ type }) => type === 'google_cloud_run_v2_service')
      .map(({ instances }) =>
        prerequisites.filter((name) => !instances[0]?.dependencies.includes(name)),
      ),
  ).toEqual([[], [], []]);
  const retaining = stage.emulator.pubsub
    .subscriptions()
    .filter(({ retainAckedMessages }) => retainAckedMessages)
    .map(({ name }) => name.split('/').at(-1));
  expect(retaining.sort()).toEqual([
    'billing',
    'overdue-orders',
    'paid-orders',
    'reminders',
    'shipping',
  ]);
}

/** Starts a second instance of each service with its start command, and sends a burst. */
async function checkRollingDeployment(shop: Shop) {
  const instances = [];
  for (const service of services) {
    const port = await freePort();
    const variables = Object.entries({
      ...(await shop.environmentOf(service)),
      PORT: port,
      K_SERVICE: service,
    });
    const script = `echo $$ >${service}.pid; exec env -u PGPORT "$@" npm start --prefix ${service}`;
    instances.push({
      service,
      port,
      ...shop.start(script, ...variables.map((pair) => pair.join('='))),
    });
  }
  for (const { port, ended, output } of instances)
    await Promise.race([
      polled(() => isListening(port)).toBe(true),
      ended.then(() => Promise.reject(new Error(output()))),
    ]);

  const newOrders = `http://127.0.0.1:${instances[0]?.port}/orders`;
  await Promise.all(
    Array.from({ length: 10 }, (_, n) => ({ customer: `c${n}`, cents: 1 })).flatMap((order, n) => [
      shop.put('orders', `/orders/old-${n}`, order),
      fetch(`${newOrders}/new-${n}`, { method: 'PUT', body: JSON.stringify(order) }),
    ]),
  );
  await polled(() => shop.query("SELECT count(*) FROM orders WHERE status = 'paid'")).toBe('21');
  const connections = "SELECT count(*) FROM pg_stat_activity WHERE usename LIKE '%_service'";
  expect(Number(await shop.query(connections))).toBeLessThanOrEqual(20);
  for (const { service, ended, output } of instances) {
    await shop.run(`kill "$(cat ${service}.pid)"`);
    expect(await ended, output()).toBe(0);
    expect(output()).not.toMatch(/WARNING|ERROR/);
  }
}

async function checkDelays({ payments, put, query, stage, environmentOf }: Shop) {
  async function delay(service: string, ...args: string[]) {
    const [code, stdout, stderr] = await runCommand(
      ['delay', ...args],
      await environmentOf(service),
    );
    expect(code, stdout + stderr).toBe(0);
    return stdout;
  }
  expect(await delay('orders', 'get', 'payment-timeouts/order-1')).toContain('cancelled');
  payments.inject(() => 'declined');
  await put('orders', '/orders/unpaid', { customer: 'bob', cents: 1 });
  await delay(
    'orders',
    'reschedule',
    'payment-timeouts/unpaid',
    '--at',
    new Date(Date.now() + 5_000).toISOString(),
  );
  await polled(() => query("SELECT id FROM orders WHERE status = 'overdue'")).toBe('unpaid');

  const documents = (name: string) =>
    Object.values(
      stage.emulator.firestore.collection(
        `projects/my-project/databases/shipping/documents/${name}`,
      ),
    );
  await polled(() => documents('parcels')).toHaveLength(21);
  await put('shipping', '/parcels/order-1/collected');
  await delay(
    'shipping',
    'reschedule',
    'reminders/old-0',
    '--at',
    new Date(Date.now() + 5_000).toISOString(),
  );
  await polled(() => documents('mails')).toMatchObject([{ id: 'old-0' }]);
}

/**
 * Evaluates each service's alert policies against the metrics that the service has exported, with
 * both the Prometheus and the OTLP spelling of their names.
 */
async function checkAlerts({ stage, points }: Shop) {
  for (const service of services) {
    const exported = () => points().filter(({ resource }) => resource['service.name'] === service);
    if (service !== 'billing') expect((await stage.fire(`${service}-work`)).status).toBe(200);
    await polled(() => exported().length).toBeGreaterThan(0);
    expect(exported()[0]?.resource).toMatchObject({
      'gcp.project_id': 'my-project',
      'cloud.region': 'europe-west1',
      'service.instance.id': expect.any(String),
    });
    const rules = rulesFileOf(
      stage.cloud
        .all('google_monitoring_alert_policy')
        .filter(({ values }) => String(values.display_name).startsWith(`${service}:`)),
    );
    const all = [
      'PtkBlockedStreams',
      'PtkDeadLetters',
      'PtkLongPause',
      'PtkOldOutbox',
      'PtkOldWait',
      'PtkOverdueDelays',
    ];
    for (const separator of ['.', '_'])
      expectAlerts(rules, {
        series: Object.fromEntries(
          exported().map((point) => [seriesOf(point, separator), '0 100000']),
        ),
        firing: { 0: [], 1: all, 30: ['PtkGaugesAbsent'] },
      });
  }
}

test('the shop deploys as its README says, fits 25 connections with two revisions, and can fire every alert', {
  timeout: installMs,
}, async () => {
  const shop = await deploy();
  const { run, stage, hosting } = shop;
  await polled(() => run(section(path, '6. Place an order').block('sh', 'psql'))).toContain('paid');
  checkResources(shop);
  await checkRollingDeployment(shop);
  expect(stage.log.filter(({ severity }) => /WARNING|ERROR/.test(String(severity)))).toEqual([]);
  await checkDelays(shop);
  await checkAlerts(shop);
  expect(missingGrants(stage)).toEqual([]);

  await shop.query(
    `CREATE USER toolkit; ${section(path, 'Use an existing database user').block('sql')}`,
  );
  const may = (action: string) => `has_table_privilege('toolkit', 'orders', '${action}')`;
  expect(await shop.query(`SELECT ${may('INSERT')}, ${may('DELETE')}`)).toBe('t|f');

  await run(section(path, 'Clean up').block('sh'));
  expect([...stage.cloud.all(), ...hosting.remaining()]).toEqual([]);
});
