import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import type { CloudTasksClient } from '@google-cloud/tasks';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Diagnosis } from '../../../src/cli/doctor/decide.ts';
import { runCli } from '../../../src/cli/program.ts';
import { type ManualTime, manualTime } from '../../../src/emulator/core/time.ts';
import { calendar } from '../../../src/shared/backends/calendar.ts';
import { firestoreDelayLedger } from '../../../src/shared/backends/firestore/delays.ts';
import { firestorePayloadStore } from '../../../src/shared/backends/firestore/payloads.ts';
import { cloudTasksScheduler } from '../../../src/shared/backends/google/tasks.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { createDelays } from '../../../src/shared/delay/client.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { freePort, untilAnswers } from '../../../tools/scripts/servers/processes.ts';
import { type Inbox, listenTo } from '../../support/clients/received.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { longProbe } from '../../support/data/long-probe.ts';
import { onlyPlace, runCommand } from '../../support/processes/command.ts';
import { type Backend, startBackend } from '../../support/servers/backend.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const projectId = 'ptk-delay-command';
const location = `projects/${projectId}/locations/local`;
const [q, r] = [`${location}/queues/q`, `${location}/queues/r`];
const root = fileURLToPath(new URL('../../../', import.meta.url));
const minute = 60_000;
let emulator: Backend;
let time: ManualTime;
let env: Record<string, string>;
let pubsub: PubSub;
let db: Firestore;
let tasks: CloudTasksClient;
let appEngine: ChildProcess;
let final: Inbox;

beforeAll(async () => {
  // The emulator's clock is five hours behind App Engine's, so every message appears to be released
  // five hours late.
  time = manualTime(Date.now() - 300 * minute);
  const port = String(await freePort());
  emulator = await startBackend({ time, appEngineUrl: `http://127.0.0.1:${port}` });
  const own = {
    PATH: process.env.PATH ?? '',
    METADATA_SERVER_DETECTION: 'none',
    STORE_TIMEOUT_MS: '60000',
  };
  env = {
    ...own,
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    TASK_QUEUES: q,
    RELEASE_SERVICE: 'default',
  };
  pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  db = firestoreClient(emulator.firestore.address, projectId);
  tasks = cloudTasksClient(projectId, emulator.tasks.address);
  for (const name of [q, r]) await tasks.createQueue({ parent: location, queue: { name } });
  await pubsub.createTopic('final');
  final = await listenTo(pubsub, 'final');
  const cwd = `${root}dist/deploy/appengine`;
  const variables = {
    ...env,
    FINAL_TOPIC: 'final',
    TASK_QUEUES: r,
    DRAINING_QUEUES: q,
    PORT: port,
  };
  appEngine = spawn(process.execPath, ['app.mjs'], {
    cwd,
    env: { ...longProbe, ...variables },
    stdio: 'ignore',
  });
  await untilAnswers(`http://127.0.0.1:${port}/healthz`);
});

afterAll(async () => {
  appEngine.kill('SIGKILL');
  await Promise.all([final.close(), tasks.close(), db.terminate(), pubsub.close()]);
  await emulator.close();
});

/** Runs `delay` in this process, which is faster. Returns the exit code and the output lines. */
async function runDelay(args: readonly string[], more: Record<string, string> = {}) {
  const lines: string[] = [];
  const code = await runCli(
    ['delay', ...args],
    { ...env, ...more },
    (line: string) => void lines.push(line),
  );
  return [code, ...lines] as const;
}

/** Runs `delay --json`. Returns the exit code and the parsed output lines. */
async function runDelayJson(args: readonly string[], more: Record<string, string> = {}) {
  const [code, ...lines] = await runDelay([...args, '--json'], more);
  return [code, ...lines.map((line) => JSON.parse(line).delay)] as const;
}

/** Schedules a message under `id`, due in `inMinutes` by the emulator's clock. */
async function schedule(id: string, queue: string, inMinutes = 10, key = id): Promise<number> {
  const delays = createDelays({
    ledger: firestoreDelayLedger(db, system.clock),
    payloads: firestorePayloadStore(db, system.clock),
    scheduler: cloudTasksScheduler({ client: tasks, release: {}, system }),
    queues: [queue],
    publisher: { publish: () => Promise.reject(new Error('unused')) },
    finalTopic: 'final',
    calendar,
    system,
    log: silentLog,
  });
  const dueAtMs = time.nowMs() + inMinutes * minute;
  await delays.schedule({ key, data: Buffer.from(id) }, { id, at: dueAtMs });
  return dueAtMs;
}

/** Waits for this number of messages, and returns all received bodies, including duplicates. */
async function receivedBodies(messages: number): Promise<string[]> {
  await final.count(messages);
  // Advancing the clock does not wait for a slow release, which could otherwise still be running
  // when the test advances the clock again.
  await expect.poll(() => emulator.tasks.dispatching()).toBe(0);
  await emulator.untilEmpty(projectId, 'final-test');
  return final.messages.map(({ data }) => data.toString());
}

const ledger = (pending: number, fired: number, overdue: number) => ({
  pending,
  releasing: 0,
  fired,
  cancelled: 0,
  overdue,
});

describe('pubsub-toolkit delay', () => {
  test('status reports a paused queue and its overdue message, which arrives after resume', async () => {
    const dueAtMs = await schedule('paused', q);
    expect(await runDelayJson(['status'])).toMatchObject([
      0,
      { queues: [{ queue: q, state: 'running' }], ledger: ledger(1, 0, 0) },
    ]);
    await tasks.pauseQueue({ name: q });
    await time.advance(11 * minute + 1);
    expect(await runCommand(['delay', 'status', '--hours', '1'], env)).toEqual([
      1,
      expect.stringMatching(
        /^queue .*\/q: paused\nmessages: 1 pending, 0 being published, 0 published, 0 cancelled; 1 overdue\nsince 20.*:00:00\.000Z: 0 published\n$/,
      ),
      expect.stringMatching(onlyPlace),
    ]);
    expect(await runDelayJson(['repair'])).toMatchObject([
      0,
      { checked: 1, rearmed: 0, overdue: 1, failed: 0 },
    ]);
    await tasks.resumeQueue({ name: q });
    await time.advance(0);
    expect(await receivedBodies(1)).toEqual(['paused']);
    expect(await runDelayJson(['get', 'paused'])).toMatchObject([
      0,
      { id: 'paused', state: 'fired', dueAtMs, messageId: expect.any(String) },
    ]);
  });

  test('repair recreates a purged task, and the message arrives once, on time', async () => {
    const dueAtMs = await schedule('purged', q);
    await tasks.purgeQueue({ name: q });
    await time.advance(minute);
    expect(await runDelayJson(['status'])).toMatchObject([
      1,
      { ledger: ledger(1, 1, 0), tasks: { lookedFor: 1, missing: 1 } },
    ]);
    expect(await runDelayJson(['repair'])).toMatchObject([
      0,
      { checked: 1, rearmed: 1, failed: 0 },
    ]);
    await time.advance(minute);
    expect(await runDelayJson(['repair'])).toMatchObject([
      0,
      { checked: 1, rearmed: 0, failed: 0 },
    ]);
    await time.advance(dueAtMs - time.nowMs() - 1);
    expect(await receivedBodies(1)).toEqual(['paused']);
    await time.advance(1);
    expect(await receivedBodies(2)).toEqual(['paused', 'purged']);
  });

  test('status reports a deleted queue, and repair moves its messages to another queue', async () => {
    const dueAtMs = await schedule('gone', q);
    await tasks.deleteQueue({ name: q });
    expect(await runDelayJson(['status'])).toMatchObject([
      1,
      { queues: [{ queue: q, state: 'missing' }], ledger: ledger(1, 2, 0) },
    ]);
    await time.advance(minute);
    expect(await runDelay(['repair'])).toEqual([
      1,
      expect.stringMatching(/^queue .*\/q: missing$/),
      'checked 1: 0 tasks recreated, 0 overdue, 1 not repaired',
      expect.stringMatching(/^"gone": not repaired: Cloud Tasks: /),
    ]);
    expect(await runDelayJson(['repair'], { TASK_QUEUES: r })).toMatchObject([
      1,
      { rearmed: 0, tooNew: 1, failed: 0 },
    ]);
    await time.advance(minute);
    expect(await runDelayJson(['repair'], { TASK_QUEUES: r })).toMatchObject([
      0,
      { queues: [{ state: 'running' }], rearmed: 1, failed: 0 },
    ]);
    await time.advance(dueAtMs - time.nowMs());
    expect(await receivedBodies(3)).toEqual(['paused', 'purged', 'gone']);
    await time.advance(20 * minute);
    expect(await receivedBodies(3)).toEqual(['paused', 'purged', 'gone']);
  });

  test('lists, reschedules and cancels pending messages, and refuses finished messages', async () => {
    env.TASK_QUEUES = r;
    const dueAtMs = await schedule('order-17', r, 30);
    await schedule('order/18', r, 31);
    expect(await runDelayJson(['list'])).toMatchObject([
      0,
      { id: 'order-17', state: 'pending', dueAtMs },
      { id: 'order/18', generation: 1 },
    ]);
    const at = new Date(dueAtMs - 20 * minute).toISOString();
    const rescheduled = { outcome: 'rescheduled', dueAtMs: dueAtMs - 20 * minute, generation: 2 };
    expect(await runDelayJson(['reschedule', 'order-17', '--at', at])).toEqual([0, rescheduled]);
    expect(await runDelayJson(['cancel', 'order/18'])).toEqual([
      0,
      { outcome: 'cancelled', wasKnown: true },
    ]);
    expect(await runDelayJson(['cancel', 'nobody'])).toEqual([
      0,
      { outcome: 'unknown', wasKnown: false },
    ]);
    expect(await runDelay(['list'])).toEqual([
      0,
      `"order-17": pending, due ${at}, generation 2, to final, key "order-17"`,
    ]);
    await time.advance(10 * minute);
    const all = ['paused', 'purged', 'gone', 'order-17'];
    expect(await receivedBodies(4)).toEqual(all);
    await time.advance(21 * minute);
    expect(await receivedBodies(4)).toEqual(all);
    expect(await runDelay(['cancel', 'order-17'])).toEqual([
      1,
      'refused: "order-17" is already published, or is being published; it will not recur',
    ]);
    expect(await runDelayJson(['reschedule', 'order/18', '--at', at])).toEqual([
      1,
      { outcome: 'cancelled' },
    ]);
    expect(await runDelayJson(['get', 'order-19'])).toEqual([1, { outcome: 'unknown' }]);
    expect(await runDelayJson(['list', '--state', 'releasing'])).toEqual([0]);
  });

  test('cancel with the key of a waiting message fails, names its id, and changes nothing', async () => {
    const dueAtMs = await schedule('call/1', r, 60, 'call');
    expect(await runCommand(['delay', 'cancel', 'call', '--yes'], env)).toEqual([
      2,
      '',
      expect.stringContaining('"call/1"'),
    ]);
    expect(await runDelayJson(['get', 'call/1'])).toMatchObject([0, { state: 'pending', dueAtMs }]);
    await runDelay(['cancel', 'call/1']);
  });

  test('doctor suggests repair for an overdue message without a task, and repair delivers it', async () => {
    await schedule('lost', r);
    await tasks.purgeQueue({ name: r });
    await time.advance(12 * minute);
    const overdue = async () => {
      const lines: string[] = [];
      await runCli(['doctor', '--json'], env, (line: string) => void lines.push(line));
      const { findings }: Diagnosis = JSON.parse(lines.join()).doctor;
      return findings.flatMap(({ what, command }) =>
        what === 'delayed messages' ? [command] : [],
      );
    };
    expect(await overdue()).toEqual(['npx pubsub-toolkit delay repair']);
    expect(await runDelay(['repair'])).toEqual([
      0,
      expect.stringMatching(/\/r: running$/),
      expect.stringContaining('1 tasks recreated'),
    ]);
    await time.advance(0);
    expect((await receivedBodies(5)).at(-1)).toBe('lost');
    expect(await overdue()).toEqual([]);
  });

  test('status reports the lateness that App Engine recorded before shutdown', async () => {
    appEngine.kill('SIGTERM');
    expect(await once(appEngine, 'exit')).toEqual([0, null]);
    const sixHoursMs = 21_600_000;
    expect(await runDelayJson(['status'])).toMatchObject([
      0,
      {
        ledger: { pending: 0, releasing: 0, fired: 5, cancelled: 3, overdue: 0 },
        lateness: { count: 5, p50Ms: sixHoursMs, p99Ms: sixHoursMs, highestMs: sixHoursMs },
      },
    ]);
  });
});
