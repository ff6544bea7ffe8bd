import { execFile, spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import type { CloudTasksClient } from '@google-cloud/tasks';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ownPackage } from '../../../src/cli/command-line/package-folder.ts';
import type { Diagnosis } from '../../../src/cli/doctor/decide.ts';
import { scopeOf } from '../../../src/cli/doctor/decide-scope.ts';
import { gatherFacts } from '../../../src/cli/doctor/gather.ts';
import { soundSettings } from '../../../src/cli/doctor/sound-settings.ts';
import { runCli } from '../../../src/cli/program.ts';
import type { Emulator } from '../../../src/emulator/server.ts';
import { startEmulator } from '../../../src/emulator/server.ts';
import { createFifo } from '../../../src/low-level/fifo.ts';
import { createSequencer } from '../../../src/low-level/sequencer.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { keptDeadLetters, silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { confirmed } from '../../support/data/confirmed.ts';
import { databaseEnvironment, onFirestore } from '../../support/databases/database-under-test.ts';
import { type StoreUnderTest, storeUnderTest } from '../../support/databases/store-under-test.ts';
import { refusingAddress } from '../../support/servers/refusing-port.ts';
import { context } from '../../support/setups/memory-fifo-processes.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const projectId = 'ptk-doctor';
const root = fileURLToPath(new URL('../../../', import.meta.url));
const queue = `projects/${projectId}/locations/local/queues/q`;
const retryPolicy = { minimumBackoff: { seconds: 10 }, maximumBackoff: { seconds: 600 } };
let emulator: Emulator;
let pubsub: PubSub;
let db: Firestore;
let opened: StoreUnderTest;
let tasks: CloudTasksClient;
let env: Record<string, string>;

beforeAll(async () => {
  emulator = await startEmulator();
  pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  db = firestoreClient(emulator.firestore.address, projectId);
  opened = storeUnderTest({ projectId, system, firestore: () => db });
  await opened.ready();
  tasks = cloudTasksClient(projectId, emulator.tasks.address);
  env = {
    PATH: process.env.PATH ?? '',
    HOME: process.env.HOME ?? '',
    NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE ?? '',
    PROBE_TIMEOUT_MS: '60000',
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    CONSUMER: 'billing',
    ...databaseEnvironment(projectId),
  };
});

afterAll(async () => {
  await Promise.all([db.terminate(), opened.close(), pubsub.close(), tasks.close()]);
  await emulator.close();
});

/** Runs the built CLI directly, because `npx pubsub-toolkit` takes a second to find it. */
const builtCli = 'node dist/src/cli/main.js';

/**
 * Runs a shell command with the test's environment, and returns its exit code and output. Without
 * `--norc`, Bash would read `.bashrc`, because its input is a socket here.
 */
async function shell(line: string, more: Record<string, string> = {}) {
  return promisify(execFile)('bash', ['--norc', '-c', line], {
    cwd: root,
    env: { ...env, ...more },
  }).then(
    ({ stdout, stderr }) => ({ code: 0, stdout, stderr }),
    ({ code, stdout, stderr }: { code: number; stdout: string; stderr: string }) => ({
      code,
      stdout,
      stderr,
    }),
  );
}

/** Runs `doctor --json` in this process, which is faster than spawning it. */
async function doctor(
  more: Record<string, string>,
  ...args: string[]
): Promise<Diagnosis & { readonly code: number }> {
  const lines: string[] = [];
  const code = await runCli(
    ['doctor', '--json', ...args],
    { ...env, ...more },
    (line: string) => void lines.push(line),
  );
  return { code, ...JSON.parse(lines.join()).doctor };
}

/**
 * Expects `doctor` to report these findings, runs each suggested command verbatim, and then expects
 * no findings.
 */
async function expectCommandsFixFindings(
  things: readonly string[],
  more: Record<string, string>,
  ...args: string[]
): Promise<void> {
  const before = await doctor(more, ...args);
  expect([before.code, before.findings.map(({ what }) => what)]).toEqual([1, things]);
  for (const { command } of before.findings) {
    const line = confirmed(command).replace('npx pubsub-toolkit', builtCli);
    expect([line, await shell(line, more)]).toMatchObject([line, { code: 0 }]);
  }
  expect(await doctor(more, ...args)).toMatchObject({ code: 0, findings: [] });
}

test('doctor reads the expiration policy of subscriptions and the attempt limit of queues', async () => {
  const names = ['expiring', 'lasting'];
  const queues = names.map((name) => `projects/${projectId}/locations/local/queues/${name}`);
  const [topic] = await pubsub.createTopic('limits');
  await topic.createSubscription('expiring');
  await topic.createSubscription('lasting', { expirationPolicy: {} });
  const parent = `projects/${projectId}/locations/local`;
  for (const [index, maxAttempts] of [7, -1].entries())
    await tasks.createQueue({
      parent,
      queue: { name: queues[index] ?? '', retryConfig: { maxAttempts } },
    });
  const sound = soundSettings({ ...env, TASK_QUEUES: queues.join() });
  const { subscriptions, attemptLimits } = await gatherFacts({
    sound,
    scope: scopeOf(env),
    subscriptions: names,
    own: ownPackage(),
    folder: root,
    say() {},
  });
  expect(subscriptions).toMatchObject([
    { found: { value: { expires: true } } },
    { found: { value: { expires: false } } },
  ]);
  expect(attemptLimits).toEqual([{ queue: queues[0], maxAttempts: 7 }]);
  await Promise.all([...names.map((name) => pubsub.subscription(name).delete()), topic.delete()]);
});

test('the suggested commands create missing topics and subscriptions', async () => {
  const more = { DEAD_LETTER_TOPIC: 'letters', SINK: 'topic:out', SUBSCRIPTION: 'orders' };
  await expectCommandsFixFindings(
    ['topic letters', 'topic orders', 'topic out', 'subscription orders'],
    more,
  );
});

test('the suggested commands create a missing queue and resume a paused queue', async () => {
  await expectCommandsFixFindings([`queue ${queue}`], { TASK_QUEUES: queue });
  await tasks.pauseQueue({ name: queue });
  await expectCommandsFixFindings([`queue ${queue}`], { TASK_QUEUES: queue });
});

// On Postgres a migration creates every index.
if (onFirestore)
  test('the suggested commands fix missing emulator indexes and an invalid setting', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'ptk-doctor-'));
    writeFileSync(join(folder, 'indexes.json'), '{"indexes":[],"fieldOverrides":[]}');
    const ports = '--pubsub-port 0 --firestore-port 0 --tasks-port 0';
    const strict = await startEmulatorWith(
      `${builtCli} emulator ${ports} --firestore-indexes ${folder}/indexes.json`,
    );
    const more = { ...strict.env, LOG_LEVEL: 'loud' };
    const { code, stdout } = await shell(`${builtCli} doctor --json`, more);
    const { findings }: Diagnosis = JSON.parse(stdout).doctor;
    expect([code, findings.map(({ what }) => what)]).toEqual([
      1,
      [
        'setting LOG_LEVEL',
        ...[/^index of /, /^TTL policy of /, /^index exemption of /].map((start) =>
          expect.stringMatching(start),
        ),
      ],
    ]);
    await shell(String(findings[1]?.command).replace('npx pubsub-toolkit', builtCli), more);
    const after = await shell(`${findings[0]?.command}; ${builtCli} doctor --json`, more);
    expect(JSON.parse(after.stdout).doctor.findings).toEqual([]);
    rmSync(folder, { recursive: true });
  });

test('doctor prints a finding with its command, and exits with 2 without a project', async () => {
  const [missing, homeless] = await Promise.all([
    shell(`${builtCli} doctor`, { FINAL_TOPIC: 'nowhere' }),
    shell(`${builtCli} doctor --json`, { GOOGLE_CLOUD_PROJECT: '' }),
  ]);
  expect([missing.code, missing.stdout.split('\n').slice(0, 3)]).toEqual([
    1,
    [
      expect.stringMatching(
        /^project ptk-doctor \(emulator\), (Firestore database \(default\)|Postgres database postgres:.*, schema \w+)$/,
      ),
      'error  topic nowhere: it does not exist, but FINAL_TOPIC is where delayed messages go when they are due',
      expect.stringMatching(/^ {4}node -e '.*; new PubSub\(\)\.createTopic\("nowhere"\)'$/),
    ],
  ]);
  expect(homeless).toMatchObject({ code: 2, stderr: '' });
  expect(JSON.parse(homeless.stdout)).toEqual({
    error: {
      code: 'INVALID_SETTINGS',
      message: expect.stringContaining('GOOGLE_CLOUD_PROJECT is not set'),
    },
  });
});

test('the suggested commands update or recreate a subscription that is unfit for streams', async () => {
  const [steps] = await pubsub.createTopic('steps');
  const deadLetterPolicy = {
    deadLetterTopic: `projects/${projectId}/topics/letters`,
    maxDeliveryAttempts: 5,
  };
  await steps.createSubscription('steps', { retryPolicy, deadLetterPolicy });
  await steps.createSubscription('ordered', { retryPolicy, enableMessageOrdering: true });
  const more = { FIFO_EARLY: 'nack', DEDUP_TTL_SECONDS: '8640000' };
  const both = ['--subscription', 'steps', '--subscription', 'ordered'];
  await expectCommandsFixFindings(['subscription steps', 'subscription ordered'], more, ...both);
});

test.each([
  ['a subscriber', {}, true],
  ['a function', { FIFO_EARLY: 'nack' }, false],
  ['dead letters', { DEAD_LETTER_TOPIC: 'missing-for-dead-letters' }, false],
])(
  'the command for a missing subscription of %s has the right ordering',
  async (use, more, isOrdered) => {
    const name = `missing-for-${use.replace(' ', '-')}`;
    await pubsub.createTopic(name);
    const { findings } = await doctor(more, '--subscription', name);
    const { command = '' } = findings.find(({ what }) => what === `subscription ${name}`) ?? {};
    await shell(command);
    const [{ enableMessageOrdering }] = await pubsub.subscription(name).getMetadata();
    await pubsub.subscription(name).delete();
    expect(enableMessageOrdering).toBe(isOrdered);
  },
);

test('the suggested commands unblock streams that need a relay, sweep, resume, reset or skip', async () => {
  const publisher = { publish: () => Promise.reject(new Error('it is dead')) };
  const { streams } = opened.store;
  const sequencer = createSequencer({
    streams,
    publisher,
    system,
    log: silentLog,
    topicOrder: 'strict',
  });
  await sequencer.publish({ stream: 'left', topic: 'steps', key: 'a', data: Buffer.from('a') });
  // `doctor` suggests skipping a missing message only after three times the gap timeout.
  const longAgoMs = system.clock.nowMs() - 1_200_000;
  await opened.change('ptk-outbox', { nextAttemptAt: new Date(longAgoMs) });

  const store = opened.store.cursors;
  const options = { maxAttempts: 1 };
  const handled: string[] = [];
  const fifo = createFifo({
    consumer: 'billing',
    store,
    system,
    log: silentLog,
    deadLetters: keptDeadLetters(),
    options,
  })(async ({ attributes }) => {
    if (attributes['ptk-stream'] === "it's") throw new Error('poison');
    handled.push(attributes['ptk-stream'] ?? '');
  });
  const numbered = (stream: string, seq: number, epoch = 100) =>
    testMessage({
      messageId: `${stream} ${epoch}`,
      attributes: {
        'ptk-stream': stream,
        'ptk-seq': `${seq}`,
        'ptk-epoch': `${epoch}`,
        'ptk-key': `${epoch}`,
      },
    });
  await fifo(numbered("it's", 1), context());
  for (const epoch of [100, 200]) await fifo(numbered('remade', 1, epoch), context());
  const park = (stream: string, seq: number, dueAtMs: number) => {
    const place = { consumer: 'billing', stream, epoch: 100, seq };
    return store.park({
      ...place,
      v: 1,
      reason: 'early',
      parkedAtMs: longAgoMs,
      dueAtMs,
      message: numbered(stream, seq),
    });
  };
  await park('forgotten', 1, longAgoMs);
  // `doctor` suggests a skip only if this database assigns the stream's sequence numbers, so the
  // test creates the stream's counter.
  await streams.append('gap', {
    counter: { next: 3, epoch: 100, rev: 1, topic: 'steps' },
    expected: 'absent',
    entries: [],
  });
  await park('gap', 2, system.clock.nowMs());

  await expectCommandsFixFindings(
    [`stream 'it'\\''s'`, 'stream remade', 'sweep', 'stream gap', 'relay'],
    {},
  );
  await fifo.sweep('forgotten');
  expect(handled).toEqual(['remade', 'forgotten']);
});

// test/backends/postgres/e2e/commands.release.test.ts covers a Postgres that does not respond.
if (onFirestore)
  test('doctor distinguishes a stopped emulator from an emulator that times out', async () => {
    const busy = createServer(() => {});
    const addresses = {
      PUBSUB_EMULATOR_HOST: await refusingAddress(),
      FIRESTORE_EMULATOR_HOST: `127.0.0.1:${await listening(busy)}`,
    };
    const { code, stdout } = await shell(`${builtCli} doctor --json`, {
      ...addresses,
      PROBE_TIMEOUT_MS: '300',
    });
    const { findings }: Diagnosis = JSON.parse(stdout).doctor;
    expect([code, findings.map(({ what, command }) => [what, command])]).toEqual([
      1,
      [
        [
          'Pub/Sub',
          expect.stringContaining(
            `npx pubsub-toolkit emulator --pubsub-port ${addresses.PUBSUB_EMULATOR_HOST.split(':')[1]} `,
          ),
        ],
        ['Firestore', 'PROBE_TIMEOUT_MS=60000 npx pubsub-toolkit doctor'],
      ],
    ]);
    busy.close();
  });

// Firestore only: on Postgres, the existence of the schema shows that the toolkit uses the
// database.
if (onFirestore)
  test('doctor names a project that holds nothing of the toolkit, and exits with 2', async () => {
    const lines: string[] = [];
    const code = await runCli(
      ['doctor'],
      { ...env, GOOGLE_CLOUD_PROJECT: 'mistyped', CONSUMER: '' },
      (line) => void lines.push(line),
    );
    expect([code, lines[0], lines.at(-1)]).toEqual([
      2,
      expect.stringContaining('project mistyped'),
      expect.stringMatching(/^nothing could be checked/),
    ]);
  });

/**
 * Starts an emulator with a shell command, until the test ends. Returns the environment variables
 * that the emulator prints.
 */
async function startEmulatorWith(line: string): Promise<{ readonly env: Record<string, string> }> {
  const child = spawn('bash', ['-c', line], {
    cwd: root,
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => {
    if (child.pid && child.exitCode === null) process.kill(-child.pid, 'SIGKILL');
  });
  const variables: Record<string, string> = {};
  for await (const printed of createInterface({ input: child.stdout })) {
    const [, name, value] = /^export (\w+)=(.*)$/.exec(printed) ?? [];
    if (name && value) variables[name] = value;
    if (printed.startsWith('# faults')) break;
  }
  return { env: variables };
}

async function listening(server: Server): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return (server.address() as AddressInfo).port;
}
