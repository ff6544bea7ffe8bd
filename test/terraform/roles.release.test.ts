import { readFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { openToolkit } from '../../src/connect/open.ts';
import { consoleHandler } from '../../src/console/console.ts';
import { sections } from '../../src/console/sections.ts';
import { rolePermissions } from '../../src/emulator/iam/roles.ts';
import { startEmulator } from '../../src/emulator/server.ts';
import { deadLetter, type Message } from '../../src/entry/index.ts';
import { silentLog } from '../../src/testing/doubles.ts';
import { fetchPage } from '../support/clients/plain-page.ts';
import { runInProcess } from '../support/processes/command.ts';
import { searchSize } from '../support/runner/seed.ts';
import { serve } from '../support/setups/running-console.ts';

type Environment = Readonly<Record<string, string>>;
type Letter = { readonly messageId: string };

const page = readFileSync(new URL('../../terraform/README.md', import.meta.url), 'utf8');
const letters = 'projects/shop/subscriptions/dead-letters';
const variables = {
  GOOGLE_CLOUD_PROJECT: 'shop',
  TASK_QUEUES: 'projects/shop/locations/local/queues/ptk',
  RELEASE_URL: 'http://127.0.0.1:1',
  RELEASE_ACCOUNT: 'caller@shop.iam.gserviceaccount.com',
  DEAD_LETTER_TOPIC: 'dead-letters',
  CONSUMER: 'billing',
};

/** The IAM roles that the table in `terraform/README.md` lists for `who`. */
function rolesOf(who: string): readonly string[] {
  const row = page.split('\n').find((line) => line.startsWith(`| ${who} |`));
  if (!row) throw new Error(`terraform/README.md has no row for ${who}`);
  return [
    ...new Set(
      row.replace('the task role', 'roles/iam.serviceAccountUser').match(/roles\/\w+\.\w+/g),
    ),
  ];
}

/**
 * Sets up data for the commands to act on: a dead letter in the database, another that is only on
 * the dead-letter topic, two delayed messages that no test waits for, and a stream whose third
 * message waits for its delayed second message.
 */
async function populated() {
  const emulator = await startEmulator({ strict: true });
  onTestFinished(emulator.close);
  const ptk = await openToolkit({ log: silentLog }, { ...variables, ...emulator.env });
  const handle = ({ data }: Message) =>
    Buffer.from(data).toString() === 'hopeless' ? deadLetter('refused', 'no') : undefined;
  await ptk.subscribe('billing', handle, { topic: 'orders', fifo: { holdMs: 0 } });
  await ptk.publish('orders', { key: 'hopeless', text: 'hopeless' });
  await ptk.publish('orders', { key: 'later', id: 'later', text: 'x', delayMs: 3_600_000 });
  await ptk.publish('orders', { key: 'first', stream: 'order-17', text: '1' });
  await ptk.publish('orders', {
    key: 'second',
    id: 'second',
    stream: 'order-17',
    text: '2',
    delayMs: 3_600_000,
  });
  await ptk.publish('orders', { key: 'third', stream: 'order-17', text: '3' });
  await ptk.settled();
  const attributes = {
    'ptk-dead-reason': 'tooOld',
    'ptk-dead-source': 'projects/shop/subscriptions/billing',
  };
  await ptk.pubsub.topic('dead-letters').publishMessage({ data: Buffer.from('old'), attributes });
  await ptk.close();
  const [letter] = emulator.pubsub.messages(letters);
  if (!letter) throw new Error('there is no dead letter');
  return { emulator, letter: letter.message };
}

const commands =
  (...lines: readonly string[]) =>
  async (env: Environment) => {
    for (const line of lines) {
      const [code, stdout] = await runInProcess(line.split(' '), env);
      expect(code, `${line}: ${stdout}`).toBe(0);
    }
  };

async function readConsole(environment: Environment): Promise<string> {
  const url = await serve(consoleHandler({ environment, log: silentLog }));
  for (const path of [...sections.map((section) => section.path), 'message?key=later'].filter(
    (one) => !one.startsWith('emulator'),
  ))
    expect((await fetchPage(url + path)).status, path).toBeLessThan(500);
  expect(
    (await fetchPage(`${url}dead-letters`, {}, { action: 'letters.fetch', subscription: letters }))
      .markup,
  ).toContain('hopeless');
  return url;
}

async function actInConsole(environment: Environment, { messageId }: Letter): Promise<void> {
  const url = await readConsole(environment);
  const redrive = {
    action: 'letters.redrive',
    form: 'one',
    as: 'accept-new',
    subscription: letters,
    ids: messageId,
    topic: 'orders',
  };
  expect((await fetchPage(`${url}dead-letters`, {}, redrive)).markup).toContain(
    '1 letter sent again',
  );
  const delayed = await fetchPage(`${url}delayed?id=later`);
  const { ask: _, ...dueNow } = delayed.formOf('Due now');
  expect((await delayed.submit({ ...dueNow, at: '2099-01-01T00:00:00Z' })).status).toBe(200);
}

const rows: Readonly<Record<string, (env: Environment, letter: Letter) => Promise<unknown>>> = {
  '`doctor`, `status`': (env) =>
    Promise.all([
      runInProcess(['doctor', '--subscription=billing'], env),
      runInProcess(['status'], env),
    ]),
  '`dead-letters groups`, `list`, `show`': commands('dead-letters groups', 'dead-letters list'),
  '`dead-letters import`, `retry`, `discard`': commands(
    'dead-letters import',
    'dead-letters retry --reason=tooOld',
    'dead-letters discard --all --yes',
  ),
  '`redrive --list`': commands('redrive --subscription=dead-letters --list'),
  '`redrive --as`': commands('redrive --subscription=dead-letters --as=accept-new --yes'),
  '`delay status`, `list`, `get`': commands('delay status', 'delay list', 'delay get later'),
  '`delay cancel`, `reschedule`, `repair`': commands(
    'delay reschedule later --at=2099-01-01T00:00:00Z',
    'delay cancel second',
    'delay repair',
  ),
  '`streams blocked`, `status`': commands('streams blocked', 'streams status order-17'),
  '`streams resume`, `skip`, `reset`, `replay`': commands(
    'streams skip order-17 --number=2 --force',
    'streams skip order-17 --number=3 --force',
  ),
  'the console, reading': readConsole,
  'the console, with actions': actInConsole,
};

/**
 * Outside `test:search`, tests only those rows of the table of roles whose commands use the most
 * APIs.
 */
const selected = searchSize({ usual: /doctor|streams resume|with actions/, search: /./ });
const tested = Object.entries(rows).filter(([who]) => selected.test(who));

test.each(tested)(
  '%s needs the roles of its row in terraform/README.md, and no other',
  async (who, use) => {
    const { emulator, letter } = await populated();
    const roles = rolesOf(who);
    const { email, env } = await emulator.account(
      'operator@shop.iam.gserviceaccount.com',
      roles.map((role) => ({ role })),
    );
    await use({ ...variables, ...env }, letter);
    expect(emulator.permissionsDenied()).toEqual([]);
    const used = emulator.permissionsUsed().filter(({ account }) => account === email);
    expect(
      roles.filter(
        (role) => !used.some(({ permission }) => rolePermissions.get(role)?.has(permission)),
      ),
    ).toEqual([]);
  },
);

test.each(tested.filter(([who]) => who.startsWith('`fifo')))(
  '%s works without the optional role',
  async (who, use) => {
    const { emulator, letter } = await populated();
    const roles = rolesOf(who).filter((role) => role !== 'roles/cloudtasks.viewer');
    const { env } = await emulator.account(
      'operator@shop.iam.gserviceaccount.com',
      roles.map((role) => ({ role })),
    );
    const [, status] = await runInProcess(['streams', 'status', 'order-17'], {
      ...variables,
      ...env,
    });
    expect(status).toMatch(/Not checked: queue .*cloudtasks/);
    await use({ ...variables, ...env }, letter);
    expect(new Set(emulator.permissionsDenied().map(({ permission }) => permission))).toEqual(
      new Set(['cloudtasks.queues.get']),
    );
  },
);
