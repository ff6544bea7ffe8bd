/**
 * Tests the CLI behaviour that is specific to Postgres, and how commands choose between Postgres
 * and Firestore. Real: Postgres. Emulated: Google's services.
 */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, inject, onTestFinished, test } from 'vitest';
import type { CheckResult } from '../../../../src/cli/doctor/facts.ts';
import { runCli } from '../../../../src/cli/program.ts';
import { connect } from '../../../../src/connect/connect.ts';
import { consoleHandler } from '../../../../src/console/console.ts';
import { type Emulator, startEmulator } from '../../../../src/entry/emulator.ts';
import { postgres } from '../../../../src/entry/postgres.ts';
import { migrationScript } from '../../../../src/shared/backends/postgres/migrations/migration-sql.ts';
import { latestVersion } from '../../../../src/shared/backends/postgres/migrations/migrations.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { fetchPage } from '../../../support/clients/plain-page.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import {
  dropSchemas,
  migrateSchemaOf,
  newPool,
  rowVersionsOf,
  schemaOf,
  testPool,
} from '../../../support/databases/postgres-schemas.ts';
import { onlyPlace, runCommand } from '../../../support/processes/command.ts';
import { openNetwork } from '../../../support/servers/network.ts';
import { serve } from '../../../support/setups/running-console.ts';

const url = inject('postgresUrl');
let emulator: Emulator;
beforeAll(async () => {
  emulator = await startEmulator();
});
afterAll(() => Promise.all([emulator.close(), dropSchemas()]));

type Variables = Readonly<Record<string, string>>;
const query = async (text: string) => (await testPool().query(text)).rows;

/** A project whose schema does not exist yet. */
function project() {
  const projectId = newProjectId();
  const schema = schemaOf(projectId);
  const google = { ...emulator.env, GOOGLE_CLOUD_PROJECT: projectId, PROBE_TIMEOUT_MS: '60000' };
  const env = { ...google, DATABASE_URL: url, DATABASE_SCHEMA: schema };
  const run = async (args: readonly string[], variables: Variables = env) => {
    const lines: string[] = [];
    return [await runCli(args, variables, (line) => void lines.push(line)), ...lines] as const;
  };
  return {
    projectId,
    schema,
    google,
    env,
    run,
    flags: ['--database-url', url, '--database-schema', schema],
    async doctor(
      args: readonly string[] = [],
      variables: Variables = env,
    ): Promise<Required<CheckResult> & { readonly code: number }> {
      const [code, line = ''] = await run(['doctor', '--json', ...args], variables);
      return { code, ...JSON.parse(line).doctor };
    },
    async connected(options: { readonly relay: boolean; readonly queues?: readonly string[] }) {
      const ptk = await connect({
        projectId,
        emulator,
        log: silentLog,
        database: postgres(newPool(), { schema }),
        ...options,
      });
      onTestFinished(() => ptk.close());
      await ptk.pubsub.topic('calls').get({ autoCreate: true });
      await ptk.pubsub.topic('calls').subscription('calls').get({ autoCreate: true });
      return ptk;
    },
    backlog: () => emulator.pubsub.backlog(`projects/${projectId}/subscriptions/calls`),
  };
}

async function migrated() {
  const made = project();
  await migrateSchemaOf(made.projectId);
  return made;
}

/** A URL with a password, at which nothing answers. */
async function silentUrl(): Promise<string> {
  const network = await openNetwork();
  onTestFinished(() => network.close());
  await network.cut();
  return `postgres://shop:s3cret@127.0.0.1:${network.port}/shop`;
}

/** A project in whose schema a service has published. */
async function used() {
  const made = project();
  const ptk = await made.connected({ relay: false });
  await ptk.pubsub.subscription('calls').delete();
  await ptk.publish('calls', { key: 'a', text: 'a' }).finally(ptk.close);
  return made;
}

describe('migrate', () => {
  test('creates the schema without a project, from several processes at once, and then has nothing to do', async () => {
    const { run, flags, schema } = project();
    const first = await Promise.all([1, 2, 3].map(() => run(['migrate', ...flags], {})));
    expect(first.map(([code]) => code)).toEqual([0, 0, 0]);
    expect(first).toContainEqual([
      0,
      `the schema ${schema} was created, at version ${latestVersion}`,
    ]);
    const again = await run(['migrate', '--json'], {
      DATABASE_URL: url,
      DATABASE_SCHEMA: schema,
      FIRESTORE_DATABASE: 'x',
    });
    expect(again).toEqual([
      0,
      expect.stringContaining(
        JSON.stringify({ schema, version: latestVersion, previousVersion: latestVersion }),
      ),
    ]);
  });

  test('--print needs nothing, and its SQL may run twice, also inside a transaction', async () => {
    const { schema, doctor } = project();
    const [code, sql, errors] = await runCommand(
      ['migrate', '--print', '--database-schema', schema],
      {},
    );
    expect([code, errors]).toEqual([0, '']);
    await query(`begin; ${sql} commit`);
    await query(sql);
    expect(await doctor()).toMatchObject({ code: 0, findings: [] });
  });

  test('reports its progress, except with --json', async () => {
    const [first, second] = [project(), project()];
    await query(migrationScript(first.schema, 1));
    const [code, ...lines] = await first.run(['migrate']);
    expect([code, lines.at(-1)]).toEqual([
      0,
      `the schema ${first.schema} was migrated from version 1 to version 2`,
    ]);
    expect(lines).toContain('version 2: checked 0 rows of delays');
    await query(migrationScript(second.schema, 2));
    expect(await second.run(['migrate', '--json'])).toEqual([
      0,
      expect.stringContaining(
        JSON.stringify({ schema: second.schema, version: 2, previousVersion: 2 }),
      ),
    ]);
  });

  test('applies compatible changes, which doctor recommends but does not require', async () => {
    const { run, doctor, schema } = project();
    const advice = async () => (await doctor()).notes.filter(({ what }) => what.includes(schema));
    await query(migrationScript(schema, 2));
    expect(await doctor()).toMatchObject({ code: 0, findings: [] });
    expect(await advice()).toMatchObject([
      { why: expect.stringContaining('views'), command: 'npx pubsub-toolkit migrate' },
    ]);
    expect((await run(['migrate'])).at(-1)).toBe(
      `the schema ${schema} was updated, and stays at version 2`,
    );
    expect(await advice()).toEqual([]);
    await query(`insert into ${schema}.schema_versions (version, compatible_from) values (3, 2)`);
    expect(await run(['migrate'])).toEqual([0, `the schema ${schema} is up to date, at version 3`]);
    expect(await doctor()).toMatchObject({ code: 0, findings: [] });
  });

  test('refuses a newer schema, and says what it lacks', async () => {
    const { run, schema } = await migrated();
    await query(`insert into ${schema}.schema_versions values (99)`);
    await expect(run(['migrate'])).rejects.toThrow(
      'npm install ./pubsub-toolkit-NEWER-VERSION.tgz',
    );
    await expect(run(['migrate'], {})).rejects.toThrow(
      'DATABASE_URL is not set; migrate needs a Postgres database, --firestore or --print',
    );
    await expect(run(['migrate', '--print', '--database-schema', 'a"; drop'])).rejects.toThrow(
      '--database-schema is ',
    );
  });
});

describe('the choice of the database', () => {
  const blocked = ['streams', 'blocked', '--consumer', 'billing'];
  const withoutConsumers = expect.stringMatching(
    /^project .*\nwarning: .*known consumers: none\n$/,
  );
  const none = expect.stringMatching(/^no stream is blocked/);

  test.each([blocked, ['delay', 'status'], ['relay', '--once']])(
    '%s with the flag asks Firestore nothing',
    async (...args) => {
      const { run, flags, google } = await used();
      const before = emulator.firestore.documentReads();
      expect(
        (
          await run([...args, ...flags], { ...google, FIRESTORE_DATABASE: 'x', STORE: 'firestore' })
        )[0],
      ).toBe(0);
      expect(emulator.firestore.documentReads()).toBe(before);
    },
  );

  test('a DATABASE_URL of the user’s own data is an error that names STORE, and gets no schema', async () => {
    const { env, schema } = project();
    expect(await runCommand(blocked, env)).toEqual([
      2,
      '',
      expect.stringMatching(/npx pubsub-toolkit migrate.*set STORE=firestore/),
    ]);
    const page = await fetch(await serve(consoleHandler({ environment: env, log: silentLog })));
    expect([page.status, await page.text()]).toEqual([
      503,
      expect.stringContaining('STORE=firestore'),
    ]);
    expect(await query(`select from pg_namespace where nspname = '${schema}'`)).toEqual([]);
  });

  test("without DATABASE_URL, a command and the emulator's console name it until Firestore is used", async () => {
    const { google, projectId } = project();
    const url = `http://${emulator.pubsub.address}/console/@${projectId}/delayed`;
    const page = async () => (await fetch(url)).text();
    const warnings = async () => (await runCommand(['delay', 'list'], google))[2];
    expect.soft(await page()).toContain('DATABASE_URL');
    expect.soft(await warnings()).toContain('If your service uses Postgres, set DATABASE_URL');
    const ptk = await connect({ projectId, emulator, log: silentLog });
    await ptk.publish('calls', { text: 'a', delayMs: 3_600_000 }).finally(ptk.close);
    await expect.poll(page).not.toContain('DATABASE_URL');
    expect(await warnings()).toMatch(onlyPlace);
  });

  test('a failure in JSON names the project and the database that could not be reached', async () => {
    const { env, projectId } = project();
    const [, line] = await runCommand([...blocked, '--json'], {
      ...env,
      DATABASE_URL: await silentUrl(),
    });
    expect(JSON.parse(line)).toMatchObject({
      error: { message: expect.stringContaining('Postgres cannot be reached') },
      place: { project: projectId, database: { kind: 'Postgres' } },
    });
    expect(line).not.toMatch(/:\w+@/);
  });

  test('Postgres runs without the package of Firestore, and names the package pg if that is missing', async () => {
    const { env, flags } = await used();
    const without = (name: RegExp) => {
      const hooks = `import { registerHooks } from 'node:module';
        registerHooks({ resolve(id, context, next) { if (${name}.test(id)) throw new Error('not installed'); return next(id, context); } });`;
      return { ...env, NODE_OPTIONS: `--import data:text/javascript,${encodeURIComponent(hooks)}` };
    };
    const [noFirestore, noPg] = [without(/@google-cloud.firestore/), without(/^pg$/)];
    const install = expect.stringContaining('npm install pg');
    expect(await runCommand(blocked, noFirestore)).toEqual([0, none, withoutConsumers]);
    expect(await runCommand(['doctor'], noFirestore)).toEqual([
      0,
      expect.not.stringContaining('Firestore'),
      expect.stringMatching(onlyPlace),
    ]);
    expect(await runCommand([...blocked, ...flags], noPg)).toEqual([2, '', install]);
    expect(await runCommand(blocked, noPg)).toEqual([2, '', install]);
    expect(await runCommand(['doctor'], noPg)).toEqual([
      1,
      install,
      expect.stringMatching(onlyPlace),
    ]);
  });
});

describe('delayed messages without a queue', () => {
  const hourMs = 3_600_000;

  test('are listed, moved and cancelled, need no repair, and relay --once publishes those that are due', async () => {
    const { run, connected, backlog, schema, doctor } = project();
    const ptk = await connected({ relay: false });
    for (const id of ['a', 'b'])
      await ptk.publish('calls', { key: id, id, text: id, delayMs: hourMs });
    expect(await run(['delay', 'list'])).toEqual([
      0,
      expect.stringMatching(/^"a": pending/),
      expect.stringMatching(/^"b": pending/),
    ]);
    expect(await run(['delay', 'cancel', 'b'])).toEqual([0, '"b": cancelled']);

    await query(`update ${schema}.delays set written_at = now() - interval '5 minutes'`);
    expect((await doctor()).findings).not.toContainEqual(
      expect.objectContaining({ command: 'npx pubsub-toolkit delay repair' }),
    );
    expect((await run(['delay', 'repair'])).at(-1)).toContain('0 tasks recreated');

    expect(
      (
        await run(['delay', 'reschedule', 'a', '--at', new Date(Date.now() - hourMs).toISOString()])
      )[0],
    ).toBe(0);
    expect(backlog()).toBe(0);
    expect(await run(['relay', '--once'])).toEqual([
      0,
      'published 1, failed 0, dead 0, of 0 streams',
    ]);
    expect(backlog()).toBe(1);
    expect(await run(['delay', 'status'])).toContain(
      'messages: 0 pending, 0 being published, 1 published, 1 cancelled; 0 overdue',
    );
  });

  test('a message in a Cloud Tasks queue is moved only by a command that knows the queue', async () => {
    const { run, connected, projectId, env } = project();
    const queue = `projects/${projectId}/locations/local/queues/q`;
    const ptk = await connected({ relay: false, queues: [queue] });
    await ptk.publish('calls', { key: 'a', id: 'a', text: 'a', delayMs: hourMs });
    // Closes the publisher and deletes its row in `services`, as if an earlier toolkit version had
    // published the message.
    await ptk.close();
    await testPool().query(`delete from ${schemaOf(projectId)}.services`);
    const reschedule = [
      'delay',
      'reschedule',
      'a',
      '--at',
      new Date(Date.now() + 2 * hourMs).toISOString(),
    ];
    for (const args of [reschedule, ['delay', 'repair']])
      await expect(run(args)).rejects.toThrow(
        `${queue}, which no service has registered, and TASK_QUEUES is not set`,
      );
    for (const args of [reschedule, ['delay', 'repair']])
      await expect(run(args, { ...env, TASK_QUEUES: queue })).rejects.toThrow(
        'set RELEASE_SERVICE',
      );
    expect(
      (await run(reschedule, { ...env, TASK_QUEUES: queue, RELEASE_SERVICE: 'default' }))[0],
    ).toBe(0);
  });

  test('a button of the console makes one due, and a worker publishes it', async () => {
    const { connected, backlog, projectId, env } = project();
    const ptk = await connected({ relay: true });
    await ptk.publish('calls', { key: 'a', id: 'a', text: 'a', delayMs: hourMs });
    const server = createServer(consoleHandler({ environment: env, log: silentLog }));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close().closeAllConnections());
    const page = await fetchPage(
      `http://127.0.0.1:${(server.address() as AddressInfo).port}/delayed?id=a`,
    );
    expect(page.texts('p', 'place')).toEqual([
      `Emulator ${projectId} / Postgres ${env.DATABASE_SCHEMA}`,
    ]);
    expect(page.markup).not.toMatch(/Firestore|documents? read|postgres:/);
    const question = await page.submit(page.formOf('Due now'));
    await question.submit(question.formOf('Confirm: Due now'));
    await expect.poll(backlog).toBe(1);
  });
});

describe('doctor', () => {
  test('lists what it checked, and nothing about Firestore or a queue', async () => {
    const { doctor, schema } = await migrated();
    const report = await doctor();
    expect(report).toMatchObject({ code: 0, findings: [] });
    expect(report.checked.map(({ what }) => what)).toEqual(
      expect.arrayContaining(['Postgres', `schema ${schema}`, 'autovacuum']),
    );
    expect(JSON.stringify(report)).not.toMatch(/Firestore|TTL|index|TASK_QUEUES/);
  });

  test('reports a missing schema, also with --live, and creates none; its command does', async () => {
    const { doctor, run, flags, google, schema } = project();
    const missing = {
      what: `schema ${schema}`,
      why: expect.stringContaining('STORE=firestore'),
      command: 'npx pubsub-toolkit migrate',
    };
    for (const args of [[], ['--live']])
      expect(await doctor(args)).toMatchObject({ code: 1, findings: [missing] });
    const withoutPassword = Object.assign(new URL(url), { password: '' }).href;
    const command = `npx pubsub-toolkit migrate --database-url ${withoutPassword} --database-schema ${schema}`;
    expect((await doctor(flags, google)).findings).toMatchObject([{ command }]);
    await run(['migrate', ...flags], {});
    expect((await doctor(flags, google)).code).toBe(0);
  });

  test.each([
    [
      'a newer schema',
      'insert into %.schema_versions values (99)',
      /^schema .*version 99.*npm install \S+NEWER-VERSION\.tgz$/,
    ],
    ['a dropped table', 'drop table %.parked cascade', /^schema .*lacks the tables parked/],
    [
      'a table without autovacuum',
      'alter table %.outbox set (autovacuum_enabled = off)',
      /^autovacuum .*outbox RESET \(autovacuum_enabled\)/,
    ],
  ])('finds %s', async (_, statement, finding) => {
    const { doctor, schema } = await migrated();
    await query(statement.replace('%', schema));
    const { code, findings } = await doctor();
    expect([code, findings.map(({ what, why, command }) => `${what} ${why} ${command}`)]).toEqual([
      1,
      [expect.stringMatching(finding)],
    ]);
  });

  test('finds missing privileges, and its statements grant them', async () => {
    const { doctor, schema, env } = await migrated();
    const role = `${schema}_role`;
    await query(`create role ${role} login password 'test'`);
    onTestFinished(async () => void (await query(`drop owned by ${role}; drop role ${role}`)));
    const asRole = {
      ...env,
      DATABASE_URL: Object.assign(new URL(url), { username: role, password: 'test' }).href,
    };
    const { findings } = await doctor([], asRole);
    expect(findings).toMatchObject([
      { what: `privileges of ${role}`, why: expect.stringContaining('USAGE on the schema') },
    ]);
    await query(/-c '(.*)'$/.exec(findings[0]?.command ?? '')?.[1] ?? '');
    expect(await doctor([], asRole)).toMatchObject({ code: 0, findings: [] });
    await query(`revoke delete on ${schema}.outbox from ${role}`);
    expect((await doctor([], asRole)).findings).toMatchObject([
      { why: 'it lacks DELETE on outbox' },
    ]);
  });

  test('finds a server that takes no writes, and one that does not answer, without its password', async () => {
    const { doctor } = await migrated();
    const readOnly = Object.assign(new URL(url), {
      search: 'options=-c%20default_transaction_read_only%3Don',
    }).href;
    expect((await doctor(['--database-url', readOnly])).findings).toMatchObject([
      { why: expect.stringContaining('is read-only') },
    ]);
    const report = await doctor(['--database-url', await silentUrl()]);
    expect(report).toMatchObject({
      code: 1,
      findings: [{ what: 'Postgres', why: expect.stringContaining('cannot be reached') }],
    });
    expect(JSON.stringify(report)).not.toContain('s3cret');
  });

  test('--live releases no message but its probe, and leaves only the rows that were there', async () => {
    const { doctor, run, connected, backlog, projectId } = project();
    const ptk = await connected({ relay: false });
    await ptk.publish('calls', { key: 'a', id: 'a', text: 'a', delayMs: 3_600_000 });
    await run(['delay', 'reschedule', 'a', '--at', new Date(0).toISOString()]);
    const before = await rowVersionsOf(projectId);
    const { code, checked } = await doctor(['--live']);
    expect([code, checked]).toEqual([
      0,
      expect.arrayContaining([{ what: 'delay', found: expect.stringContaining('doctor itself') }]),
    ]);
    expect([await rowVersionsOf(projectId), backlog()]).toEqual([before, 0]);
  });

  test('--live sends its delayed probe through a queue that TASK_QUEUES names', async () => {
    const { doctor, projectId, env } = await migrated();
    const parent = `projects/${projectId}/locations/local`;
    const body = JSON.stringify({ name: `${parent}/queues/q`, retryConfig: { maxAttempts: -1 } });
    await fetch(`http://${emulator.tasks.address}/v2/${parent}/queues`, {
      method: 'POST',
      body,
      headers: { 'content-type': 'application/json' },
    });
    const { code, findings, checked } = await doctor(['--live'], {
      ...env,
      TASK_QUEUES: `${parent}/queues/q`,
    });
    expect([code, findings]).toEqual([0, []]);
    expect(checked).toContainEqual({
      what: 'delay',
      found: expect.stringContaining('after its due time'),
    });
    expect(await rowVersionsOf(projectId)).toEqual([]);
  });
});
