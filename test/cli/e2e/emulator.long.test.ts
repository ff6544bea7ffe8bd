import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { PubSub } from '@google-cloud/pubsub';
import { afterEach, describe, expect, test } from 'vitest';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { listenTo } from '../../support/clients/received.ts';
import { firestoreClient } from '../../support/clients/targets.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const anyPorts = ['--pubsub-port', '0', '--firestore-port', '0', '--tasks-port', '0'];
let command: ChildProcess | undefined;

afterEach(() => void command?.kill('SIGKILL'));

/** Starts the `emulator` command, and resolves to the first `lines` lines of its output. */
function startCommand(lines: number, ...args: string[]): Promise<string[]> {
  const child = spawn(process.execPath, [`${root}dist/src/cli/main.js`, 'emulator', ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  command = child;
  return new Promise((resolve) => {
    const printed: string[] = [];
    createInterface({ input: child.stdout }).on(
      'line',
      (line) => printed.push(line) === lines && resolve([...printed]),
    );
  });
}

describe('pubsub-toolkit emulator', () => {
  test('the Google clients publish, pull, transact and enqueue against it', async () => {
    const [line = ''] = await startCommand(1, '--json', ...anyPorts);
    const addresses = JSON.parse(line);
    expect(Object.keys(addresses)).toEqual(['pubsub', 'firestore', 'tasks']);

    const pubsub = new PubSub({ projectId: 'ptk-outside', apiEndpoint: addresses.pubsub });
    await pubsub.createTopic('t-outside');
    const inbox = await listenTo(pubsub, 't-outside');
    await pubsub.topic('t-outside').publishMessage({ data: Buffer.from('hello') });
    expect((await inbox.count(1))[0]?.data.toString()).toBe('hello');
    await inbox.close();
    await pubsub.close();

    const db = firestoreClient(addresses.firestore, 'ptk-outside');
    const ref = db.doc('counters/one');
    const add = () =>
      db.runTransaction(
        async (tx) => void tx.set(ref, { n: ((await tx.get(ref)).get('n') ?? 0) + 1 }),
      );
    await add();
    await add();
    expect((await ref.get()).get('n')).toBe(2);
    await db.terminate();

    const tasks = cloudTasksClient('ptk-outside', addresses.tasks);
    const parent = 'projects/ptk-outside/locations/l';
    await tasks.createQueue({ parent, queue: { name: `${parent}/queues/q` } });
    const [task] = await tasks.createTask({
      parent: `${parent}/queues/q`,
      task: {
        scheduleTime: {
          seconds: 4_000_000 + Math.floor(performance.timeOrigin / 1_000) - 3_990_000,
        },
        httpRequest: { url: 'http://127.0.0.1:1/' },
      },
    });
    expect(task.name).toContain(`${parent}/queues/q/tasks/`);
    await tasks.close();
  });

  test('prints the export lines, and ends on SIGTERM', async () => {
    const lines = await startCommand(4, ...anyPorts);
    expect(lines.map((line) => line.replace(/\d+$/, 'PORT'))).toEqual([
      'export PUBSUB_EMULATOR_HOST=127.0.0.1:PORT',
      'export FIRESTORE_EMULATOR_HOST=127.0.0.1:PORT',
      'export CLOUD_TASKS_EMULATOR_HOST=127.0.0.1:PORT',
      'export METADATA_SERVER_DETECTION=none',
    ]);
    const ended = new Promise((resolve) => command?.once('exit', resolve));
    command?.kill('SIGTERM');
    expect(await ended).toBe(0);
  });
});

test.each([
  { words: 'plan --help', code: 0 },
  { words: 'plan --rate 50', code: 0 },
  { words: 'plan --rate none --json', code: 2 },
])(
  '$words exits silently with $code when stdout is closed, as by `head`',
  async ({ words, code }) => {
    const child = spawn(process.execPath, [`${root}dist/src/cli/main.js`, ...words.split(' ')]);
    child.stdout.destroy();
    const [complaint, [ended]] = await Promise.all([text(child.stderr), once(child, 'exit')]);
    expect({ complaint, ended }).toEqual({ complaint: '', ended: code });
  },
);
