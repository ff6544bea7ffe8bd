import { once } from 'node:events';
import { createServer, request as httpRequest } from 'node:http';
import type { AddressInfo } from 'node:net';
import {
  encodedFields,
  encoderOf,
  fieldBytes,
  type RawClient,
  rawClient,
} from '../../../tools/bench/emulator/raw-client.ts';
import { until } from '../../support/time/until.ts';
import { inLanes, type Part, textOf, untilKilled } from './part.ts';

const location = 'projects/crash/locations/europe-west1';
const service = '/google.cloud.tasks.v2.CloudTasks';
const dueNow = `${location}/queues/now`;
const dueLater = `${location}/queues/later`;
const hourSeconds = 3_600;
const lanes = 4;
const deletedShare = 0.3;
/** After each kill, the test tries to reuse the names of this many deleted tasks. */
const reusedNameCount = 10;
const alreadyExists = 6;

/**
 * Cloud Tasks load. Some tasks are due immediately, and a local server responds to them with 200.
 * The others are due in an hour, and some of those are deleted.
 */
export async function tasksPart(random: () => number): Promise<Part> {
  const encode = encoderOf('@google-cloud/tasks');
  const now = new Set<string>();
  const later = new Set<string>();
  const deleted = new Set<string>();
  const uncertain = new Set<string>();
  /** Maps each task name to the number of the emulator process that last dispatched it. */
  const dispatched = new Map<string, number>();
  const repeated = new Set<string>();
  let processes = 1;
  let serial = 0;
  let operations = 0;
  let connections = 0;
  const target = createServer((request, response) => {
    if (request.method === 'HEAD') return void response.end();
    const name = `${dueNow}/tasks/${request.headers['x-cloudtasks-taskname']}`;
    const before = dispatched.get(name);
    // The only documented repeat: after a kill between the 200 response and its journal entry, the
    // next process dispatches the task again.
    if (before !== undefined && before !== processes - 1) repeated.add(name);
    dispatched.set(name, processes);
    request.resume().once('end', () => response.end());
  });
  target.on('connection', (socket) => {
    connections += 1;
    socket.once('close', () => {
      connections -= 1;
    });
  });
  await new Promise<void>((resolve) => target.listen(0, '127.0.0.1', resolve));
  const url = `http://127.0.0.1:${(target.address() as AddressInfo).port}/`;

  const createTask = (client: RawClient, parent: string, name: string) => {
    const scheduleTime = {
      seconds: Math.floor(Date.now() / 1_000) + (parent === dueLater ? hourSeconds : 0),
    };
    const task = { name, scheduleTime, httpRequest: { url, httpMethod: 'POST' } };
    return client.unary(
      `${service}/CreateTask`,
      encode('google.cloud.tasks.v2.CreateTaskRequest', { parent, task }),
    );
  };
  const create = async (client: RawClient) => {
    const [parent, book] = random() < 0.5 ? ([dueNow, now] as const) : ([dueLater, later] as const);
    const name = `${parent}/tasks/task-${++serial}`;
    await createTask(client, parent, name);
    book.add(name);
    operations += 1;
  };
  const remove = async (client: RawClient) => {
    const [name] = later;
    if (name === undefined) return;
    later.delete(name);
    uncertain.add(name);
    await client.unary(`${service}/DeleteTask`, encodedFields(1, [Buffer.from(name)]));
    uncertain.delete(name);
    deleted.add(name);
    operations += 1;
  };
  const list = async (client: RawClient, parent: string): Promise<Set<string>> => {
    const names = new Set<string>();
    let pageToken = '';
    do {
      const request = encode('google.cloud.tasks.v2.ListTasksRequest', {
        parent,
        pageSize: 1_000,
        pageToken,
      });
      const page = await client.unary(`${service}/ListTasks`, request);
      for (const task of fieldBytes(page, 1)) names.add(textOf(fieldBytes(task, 1)[0]));
      pageToken = textOf(fieldBytes(page, 2)[0]);
    } while (pageToken !== '');
    return names;
  };
  const isTaken = (client: RawClient, name: string) =>
    createTask(client, dueLater, name).then(
      () => false,
      (error: { code?: number }) => error.code === alreadyExists,
    );

  return {
    async prepare({ tasks }) {
      const client = rawClient(tasks);
      for (const name of [dueNow, dueLater]) {
        const queue = { name, rateLimits: { maxDispatchesPerSecond: 500 } };
        await client.unary(
          `${service}/CreateQueue`,
          encode('google.cloud.tasks.v2.CreateQueueRequest', { parent: location, queue }),
        );
      }
      client.close();
    },
    confirmed: () => operations,
    async load({ tasks }, isKilled) {
      operations = 0;
      const client = rawClient(tasks);
      await inLanes(lanes, () =>
        untilKilled(isKilled, () => (random() < deletedShare ? remove : create)(client)),
      );
      client.close();
    },
    async afterKill() {
      // All requests of the killed process must be attributed to that process. Connections are
      // accepted in order, so this marker request arrives after them.
      const [marker] = await once(
        httpRequest(url, { method: 'HEAD', agent: false }).end(),
        'response',
      );
      marker.resume();
      await until('the connections of the killed emulator are closed', () => connections === 0);
      processes += 1;
    },
    async check({ tasks }) {
      const client = rawClient(tasks);
      await until('no task is due any more', async () => (await list(client, dueNow)).size === 0);
      const undispatched = [...now].filter((name) => !dispatched.has(name));
      const listed = await list(client, dueLater);
      const missing = [...undispatched, ...[...later].filter((name) => !listed.has(name))];
      const back = [...deleted].filter((name) => listed.has(name));
      const asked = [...deleted].slice(-reusedNameCount).filter((name) => !back.includes(name));
      const free: string[] = [];
      for (const name of asked) if (!(await isTaken(client, name))) free.push(name);
      client.close();
      const again = [...repeated];
      repeated.clear();
      const confirmed = now.size + later.size;
      now.clear();
      for (const name of missing) later.delete(name);
      for (const name of [...back, ...free]) deleted.delete(name);
      for (const name of uncertain) (listed.has(name) ? later : deleted).add(name);
      uncertain.clear();
      return [
        { promise: 'a task is there or was dispatched', confirmed, lost: missing, repeated: again },
        {
          promise: 'a deleted task stays deleted',
          confirmed: deleted.size,
          lost: back,
          repeated: [],
        },
        {
          promise: 'the name of a deleted task stays taken',
          confirmed: asked.length,
          lost: free,
          repeated: [],
        },
      ];
    },
    close() {
      target.closeAllConnections();
      target.close();
    },
  };
}
