import { connect } from 'node:net';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { beforeEach, describe, expect, test } from 'vitest';
import type { Context } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { documentId, hash } from '../../../src/shared/core/message.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import {
  type GuardOptions,
  guardedApp,
  type Served,
  serve,
} from '../../support/servers/express-app.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';

let system: ReturnType<typeof manualSystem>;
beforeEach(() => {
  system = manualSystem();
});

const records = () => memoryRecordStore<DedupRecord>(system.clock);
const withStore = (store: RecordStore<DedupRecord>, options = {}): GuardOptions => ({
  over: { store, system, options },
});

/** Fails a store call, and advances the clock past the time allowed for retries. */
function failAsUnavailable(): Promise<never> {
  void system.time.advance(100);
  return Promise.reject(
    new ToolkitError('STORE_UNAVAILABLE', 'Redis: connect ECONNREFUSED 10.0.0.3:6379'),
  );
}

/** Serves a route that opens `begun` when it starts, and responds once `hold` opens. */
async function serveBlockingRoute(options?: GuardOptions) {
  const app = guardedApp(options);
  const begun = gate();
  const hold = gate();
  let runs = 0;
  let context: Context | undefined;
  app.post('/', async (_request, response) => {
    context = response.locals.idempotency as Context;
    const run = ++runs;
    begun.open();
    await hold.opened;
    response.status(201).json({ run });
  });
  return { ...(await serve(app)), begun, hold, runs: () => runs, context: () => context };
}

/**
 * Sends a request, and closes the connection when `until` resolves, before the response arrives.
 */
async function hangUp({ url }: Served, until: Promise<void>): Promise<void> {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  const lines = [
    'POST / HTTP/1.1',
    'Host: a',
    'Idempotency-Key: "k"',
    'Content-Type: application/json',
    'Content-Length: 2',
    '',
    '{}',
  ];
  socket.write(lines.join('\r\n'));
  await until;
  const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()));
  socket.destroy();
  await closed;
}

/** Repeats the request until the response is no longer 409 (in progress). */
async function postUntilFinished({ post }: Served) {
  for (;;) {
    const answer = await post('/');
    if (answer.status !== 409) return answer;
  }
}

describe('concurrent requests with one key', () => {
  test('run once; the others get 409 during the run, and the stored response afterwards', async () => {
    const { post, hold, begun, runs } = await serveBlockingRoute();
    const all = Array.from({ length: 20 }, () => post('/'));
    await begun.opened;
    const early = await post('/');
    expect(early.status).toBe(409);
    expect(early.headers.get('content-type')).toBe('application/problem+json');
    // On a slow machine, part of the 60 s lease has already passed.
    expect(early.headers.get('retry-after')).toMatch(/^(60|5\d)$/);
    hold.open();
    const answers = await Promise.all(all);
    expect(answers.filter(({ status, isReplay }) => status === 201 && !isReplay)).toHaveLength(1);
    expect(answers.filter(({ status, isReplay }) => status !== 409 && !isReplay)).toHaveLength(1);
    expect(await post('/')).toMatchObject({ status: 201, text: '{"run":1}', isReplay: true });
    expect(runs()).toBe(1);
  });

  test('get Retry-After in whole seconds, rounded up', async () => {
    const { post, hold, begun } = await serveBlockingRoute(
      withStore(records(), { leaseMs: 1_500 }),
    );
    const first = post('/');
    await begun.opened;
    expect((await post('/')).headers.get('retry-after')).toBe('2');
    hold.open();
    await first;
  });

  test('with a different body get 409 during the first request, and 422 afterwards', async () => {
    const { post, hold, begun } = await serveBlockingRoute();
    const first = post('/', '"k"', { a: 1 });
    await begun.opened;
    expect((await post('/', '"k"', { a: 2 })).status).toBe(409);
    hold.open();
    await first;
    expect((await post('/', '"k"', { a: 2 })).status).toBe(422);
  });
});

describe('a client that disconnects', () => {
  test('gets the stored response on retry', async () => {
    const served = await serveBlockingRoute();
    await hangUp(served, served.begun.opened);
    served.hold.open();
    expect(await postUntilFinished(served)).toMatchObject({
      status: 201,
      text: '{"run":1}',
      isReplay: true,
    });
    expect(served.runs()).toBe(1);
  });

  test.each(['a pipe', 'a pipeline'])(
    'during %s gets the complete response on retry',
    async (way) => {
      const app = guardedApp();
      const begun = gate();
      const hold = gate();
      let runs = 0;
      app.post('/', async (request, response) => {
        runs += 1;
        const parts = async function* () {
          yield 'first ';
          begun.open();
          await hold.opened;
          yield 'second';
        };
        request.socket.once('close', () => hold.open());
        if (way === 'a pipe') Readable.from(parts()).pipe(response);
        else await pipeline(Readable.from(parts()), response).catch(() => {});
      });
      const served = await serve(app);
      await hangUp(served, begun.opened);
      expect(await postUntilFinished(served)).toMatchObject({
        status: 200,
        text: 'first second',
        isReplay: true,
      });
      expect(runs).toBe(1);
    },
  );
});

describe('a handler that destroys its response', () => {
  test('frees the key', async () => {
    const app = guardedApp();
    let runs = 0;
    app.post(
      '/',
      (_request, response) => void (++runs === 1 ? response.destroy() : response.send('ok')),
    );
    const served = await serve(app);
    await expect(served.post('/')).rejects.toThrow();
    expect(await postUntilFinished(served)).toMatchObject({
      status: 200,
      text: 'ok',
      isReplay: false,
    });
  });
});

describe('a store that is down', () => {
  test('causes a 503 that hides the store’s address, and the handler does not run', async () => {
    const { post, runs } = await serveBlockingRoute(
      withStore({ get: failAsUnavailable, put: failAsUnavailable }, { storeTimeoutMs: 100 }),
    );
    const answer = await post('/');
    expect(answer.status).toBe(503);
    expect(answer.headers.get('content-type')).toBe('application/problem+json');
    expect(answer.text).not.toContain('10.0.0.3');
    expect(runs()).toBe(0);
  });

  test('for the final write does not withhold a successful response', async () => {
    const store = records();
    const ends: RecordStore<DedupRecord> = {
      get: store.get,
      put: (key, record, expected, keepMs) =>
        record.state === 'done' ? failAsUnavailable() : store.put(key, record, expected, keepMs),
    };
    const logged: object[] = [];
    const log = { ...silentLog, error: (fields: object) => void logged.push(fields) };
    const { post, hold } = await serveBlockingRoute({
      ...withStore(ends, { storeTimeoutMs: 100 }),
      log,
    });
    hold.open();
    expect(await post('/')).toMatchObject({ status: 201, text: '{"run":1}', isReplay: false });
    expect(logged).toEqual([expect.objectContaining({ wasRun: true })]);
  });

  test('for the final write does not withhold the handler’s error response', async () => {
    const store = records();
    const frees: RecordStore<DedupRecord> = {
      get: store.get,
      put: (key, record, expected, keepMs) =>
        record.state === 'failed' ? failAsUnavailable() : store.put(key, record, expected, keepMs),
    };
    const app = guardedApp(withStore(frees, { storeTimeoutMs: 100 }));
    app.post('/', (_request, response) => void response.status(500).send('mine'));
    expect(await (await serve(app)).post('/')).toMatchObject({ status: 500, text: 'mine' });
  });
});

test('a request that loses its lease is aborted and gets 409', async () => {
  const store = records();
  const { post, hold, begun, context } = await serveBlockingRoute(
    withStore(store, { leaseMs: 300, ttlSeconds: 60 }),
  );
  const answer = post('/');
  await begun.opened;
  const aborted = new Promise((resolve) => context()?.signal.addEventListener('abort', resolve));
  const key = context()?.idempotencyKey ?? '';
  expect(JSON.parse(key)).toEqual(['POST', '/', null, 'k']);
  // Simulates another worker that takes over the key although the lease has not expired.
  const id = documentId('orders', hash(key));
  const current = await store.get(id);
  if (!current) throw new Error('nothing is claimed');
  await store.put(
    id,
    { ...current.record, rev: current.record.rev + 1, runId: 'other' },
    current.version,
    'forever',
  );
  await system.time.advance(100);
  await aborted;
  hold.open();
  expect((await answer).status).toBe(409);
});
