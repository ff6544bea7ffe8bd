import type { Server } from 'node:http';
import { afterEach, describe, expect, test } from 'vitest';
import { createApp } from '../../../appengine/app.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { DispatchedTask, Released } from '../../../src/shared/delay/dispatch.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { gate } from '../../support/time/manual-system.ts';

const task = { 'X-AppEngine-QueueName': 'q', 'X-AppEngine-TaskName': 't1' };
let server: Server | undefined;

afterEach(async () => {
  const closed = new Promise((resolve) => server?.close(resolve));
  server?.closeAllConnections();
  await closed;
});

type Given = {
  readonly outcome?: Released | Error;
  readonly release?: () => Promise<Released>;
  readonly verify?: (token: string) => Promise<void>;
  readonly isReady?: () => Promise<boolean>;
};

/** Serves the app on a free port, with a fake release that returns or throws `outcome`. */
async function setUp({
  outcome = { kind: 'published', messageId: '7' },
  release: given,
  verify,
  isReady,
}: Given = {}) {
  const released: DispatchedTask[] = [];
  const forged: object[] = [];
  const warned: unknown[] = [];
  const release = async (dispatched: DispatchedTask) => {
    released.push(dispatched);
    if (given) return given();
    if (outcome instanceof Error) throw outcome;
    return outcome;
  };
  const meter = {
    record: (name: string, attributes: object) => void forged.push({ name, ...attributes }),
  };
  const queues = ['projects/p/locations/l/queues/q', 'projects/p/locations/l/queues/r'];
  const failures: unknown[] = [];
  const noted = (lines: unknown[]) => (fields: object, text: string) =>
    void lines.push([text, fields]);
  const log = { ...silentLog, warn: noted(warned), error: noted(failures) };
  const app = createApp({ release, queues, verify, ...(isReady && { isReady }), log, meter });
  server = await new Promise<Server>((resolve) => {
    const listening = app.listen(0, '127.0.0.1', () => resolve(listening));
  });
  const address = server.address();
  const origin = `http://127.0.0.1:${typeof address === 'object' && address ? address.port : 0}`;
  const post = (body: string, headers: Record<string, string>) =>
    fetch(`${origin}/tasks/release`, { method: 'POST', body, headers }).then(async (response) => {
      await response.text();
      return response.status;
    });
  return { app, released, forged, warned, failures, origin, post };
}

describe('a request that is not from a configured queue gets 403 and is counted', () => {
  test.each<[string, Record<string, string>, string]>([
    ['without a header', {}, 'header'],
    ['with an empty queue', { 'X-AppEngine-QueueName': '' }, 'queue'],
    ['with a task’s name alone', { 'X-AppEngine-TaskName': 't1' }, 'header'],
    ['with the header of an HTTP target', { 'X-CloudTasks-QueueName': 'q' }, 'header'],
    ['of another queue', { ...task, 'X-AppEngine-QueueName': 'other' }, 'queue'],
    [
      'of a queue whose full name is given',
      { ...task, 'X-AppEngine-QueueName': 'projects/p/locations/l/queues/q' },
      'queue',
    ],
  ])('%s', async (_, headers, reason) => {
    const { released, forged, post } = await setUp();
    expect(await post('{"v":1}', headers)).toBe(403);
    expect(released).toEqual([]);
    expect(forged).toEqual([{ name: 'ptk.delay.forged', reason }]);
  });

  const verify = async (token: string) => {
    if (token !== 'good') throw new Error('no');
  };
  test.each<[string, Record<string, string>, string]>([
    ['a forgeable App Engine header', task, 'token'],
    [
      'a token that is refused',
      { 'X-CloudTasks-QueueName': 'q', Authorization: 'Bearer bad' },
      'token',
    ],
    [
      'a good token of another queue',
      { 'X-CloudTasks-QueueName': 'other', Authorization: 'Bearer good' },
      'queue',
    ],
    ['a good token without a queue', { ...task, Authorization: 'Bearer good' }, 'header'],
  ])('with token verification: %s', async (_, headers, reason) => {
    const { released, forged, post } = await setUp({ verify });
    expect(await post('{"v":1}', headers)).toBe(403);
    expect(released).toEqual([]);
    expect(forged).toEqual([{ name: 'ptk.delay.forged', reason }]);
  });

  test.each<[string, Record<string, string>, Given, unknown[]]>([
    ['a request without a queue header logs no warning', {}, {}, []],
    [
      'a task of an unknown queue is rejected with a warning',
      { ...task, 'X-AppEngine-QueueName': 'other' },
      {},
      [['task refused: its queue is not in TASK_QUEUES', { queue: 'other', task: 't1' }]],
    ],
    [
      'a bad token is logged as a rejected token, not as an unknown queue',
      { 'X-CloudTasks-QueueName': 'other', Authorization: 'Bearer bad' },
      { verify },
      [['token rejected', { reason: 'no' }]],
    ],
  ])('%s', async (_, headers, given, lines) => {
    const { post, warned } = await setUp(given);
    expect(await post('{"v":1}', headers)).toBe(403);
    expect(warned).toEqual(lines);
  });

  test('a valid token from a configured queue releases the task', async () => {
    const { released, post } = await setUp({ verify });
    const headers = {
      'X-CloudTasks-QueueName': 'r',
      'X-CloudTasks-TaskName': 't2',
      Authorization: 'Bearer good',
    };
    expect(await post('{"v":1}', headers)).toBe(200);
    expect(released).toEqual([{ id: 't2', queue: 'r', body: '{"v":1}', attempt: 1 }]);
  });
});

describe('POST /tasks/release', () => {
  test.each(['application/json', 'application/octet-stream', 'text/plain'])(
    'passes on the task body as text when sent as %s',
    async (type) => {
      const { released, post } = await setUp();
      expect(await post('{"v":1,"é":[null]}', { ...task, 'Content-Type': type })).toBe(200);
      expect(released).toEqual([{ id: 't1', queue: 'q', body: '{"v":1,"é":[null]}', attempt: 1 }]);
    },
  );

  test.each([
    ['x-appengine-queuename', 'x-appengine-taskname', 'x-appengine-taskretrycount'],
    ['X-Appengine-Queuename', 'X-Appengine-Taskname', 'X-Appengine-Taskretrycount'],
  ])('reads headers in any letter case: %s', async (queue, name, retries) => {
    const { released, post } = await setUp();
    expect(await post('{}', { [queue]: 'q', [name]: 't1', [retries]: '4' })).toBe(200);
    expect(released).toEqual([{ id: 't1', queue: 'q', body: '{}', attempt: 5 }]);
  });

  test('takes a task of 1 MB', async () => {
    const { post } = await setUp();
    expect(await post(JSON.stringify({ data: 'x'.repeat(1_048_576) }), task)).toBe(200);
  });

  test('passes on an empty body', async () => {
    const { released, post } = await setUp();
    expect(await post('', task)).toBe(200);
    expect(released.map(({ body }) => body)).toEqual(['']);
  });

  test.each<[string, Released | Error, number]>([
    ['a message that is published', { kind: 'published', messageId: '7' }, 200],
    ['a hop', { kind: 'hop', hop: 2 }, 200],
    ['a task that is over', { kind: 'ended' }, 200],
    ['a dead letter that is stored', { kind: 'deadLettered', reason: 'refused' }, 200],
    ['a concurrent dispatch', { kind: 'busy' }, 429],
    ['a service that is down', new ToolkitError('SERVICE_UNAVAILABLE', 'later'), 503],
    [
      'a topic that is not there',
      new ToolkitError('SERVICE_UNAVAILABLE', 'later', { code: 5 }),
      500,
    ],
    [
      'a topic that it may not publish to',
      new ToolkitError('SERVICE_UNAVAILABLE', 'later', { code: 7 }),
      500,
    ],
    [
      'a store that it may not read',
      new ToolkitError('STORE_UNAVAILABLE', 'later', { code: 7 }),
      503,
    ],
    ['a store that is down', new ToolkitError('STORE_UNAVAILABLE', 'later'), 503],
    ['anything else', new Error('boom'), 500],
  ])('returns the matching status for %s', async (_, outcome, status) => {
    const { post } = await setUp({ outcome });
    expect(await post('{}', task)).toBe(status);
  });

  test('an HTTP target returns 409 for a concurrent dispatch, since 429 slows the queue', async () => {
    const { post } = await setUp({ outcome: { kind: 'busy' }, verify: async () => {} });
    expect(await post('{}', { 'X-CloudTasks-QueueName': 'q', Authorization: 'Bearer good' })).toBe(
      409,
    );
  });

  test.each([
    ['8', 'warn', 'not released'],
    ['9', 'error', 'still not released'],
  ])('a failure after %s retries is logged at level %s', async (retries, level, text) => {
    const { post, warned, failures } = await setUp({
      outcome: new ToolkitError('SERVICE_UNAVAILABLE', 'later'),
    });
    await post('{}', { ...task, 'X-AppEngine-TaskRetryCount': retries });
    const line = [
      [text, { task: 't1', queue: 'q', attempt: Number(retries) + 1, reason: 'later' }],
    ];
    expect([warned, failures]).toEqual(level === 'warn' ? [line, []] : [[], line]);
  });

  test('responds with Connection: close while draining', async () => {
    const { app, origin } = await setUp();
    const connection = async () => {
      const response = await fetch(`${origin}/healthz`);
      await response.text();
      return response.headers.get('connection');
    };
    expect(await connection()).toBe('keep-alive');
    app.drain();
    expect(await connection()).toBe('close');
  });

  test('closes the connection of a task that was running when draining began', async () => {
    const [atWork, done] = [gate(), gate()];
    const release = async (): Promise<Released> => {
      atWork.open();
      await done.opened;
      return { kind: 'ended' };
    };
    const { app, origin } = await setUp({ release });
    const answered = fetch(`${origin}/tasks/release`, {
      method: 'POST',
      body: '{}',
      headers: task,
    });
    await atWork.opened;
    app.drain();
    done.open();
    const response = await answered;
    await response.text();
    expect([response.status, response.headers.get('connection')]).toEqual([200, 'close']);
  });
});

test.each([
  ['/', 200],
  ['/health', 200],
  ['/healthz', 200],
  ['/livez', 200],
  ['/ready', 200],
  ['/_ah/warmup', 200],
  ['/_ah/start', 200],
  ['/_ah/stop', 200],
  ['/none', 404],
  ['/tasks/release', 404],
])('GET %s is answered %d, and so is HEAD', async (path, status) => {
  const { origin } = await setUp();
  const response = await fetch(origin + path);
  await response.text();
  expect([response.status, (await fetch(origin + path, { method: 'HEAD' })).status]).toEqual([
    status,
    status,
  ]);
  expect(response.headers.has('x-powered-by')).toBe(false);
});

test('an app whose stores do not respond is healthy but not ready', async () => {
  const { origin } = await setUp({ isReady: async () => false });
  const [ready, health] = await Promise.all([fetch(`${origin}/ready`), fetch(`${origin}/health`)]);
  expect([ready.status, await ready.text(), health.status, await health.text()]).toEqual([
    503,
    'Service Unavailable',
    200,
    'OK',
  ]);
});
