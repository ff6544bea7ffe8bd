import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type RequestListener } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { parseItem } from 'structured-headers';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { sinkTimeoutMsOf, sinkTimeoutWarningOf } from '../../../functions/decide-sink-timeouts.ts';
import { envelopeBodyOf } from '../../../functions/envelope-body.ts';
import { createSink } from '../../../functions/sink.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { envelopeOf } from '../../../src/shared/backends/transports/push.ts';
import { failureOf, keptFailureOf } from '../../../src/shared/core/errors.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

type Seen = {
  readonly method: string | undefined;
  readonly headers: IncomingMessage['headers'];
  readonly body: string;
};

const context = { signal: new AbortController().signal };
const seen: Seen[] = [];
let answer = { status: 200, headers: {} };
let url = '';

const server = createServer(async (request, response) => {
  const chunks: Buffer[] = [];
  for await (const chunk of request) chunks.push(chunk);
  seen.push({
    method: request.method,
    headers: request.headers,
    body: Buffer.concat(chunks).toString(),
  });
  response.writeHead(answer.status, answer.headers).end('said the sink');
});

beforeAll(async () => {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  url = `http://127.0.0.1:${typeof address === 'object' && address ? address.port : 0}/hook?token=secret`;
});
beforeEach(() => {
  seen.length = 0;
});
afterAll(async () => {
  const closed = new Promise((resolve) => server.close(resolve));
  server.closeAllConnections();
  await closed;
});

const post = async (status: number, headers = {}, idempotencyKey = 'k', keyForm = 'plain') => {
  answer = { status, headers };
  const sink = await createSink(url, { publish: async () => [] }, '.', keyForm);
  return sink(testMessage({ messageId: '5', data: 'x', attributes: { a: '1' } }), {
    ...context,
    idempotencyKey,
  });
};

/**
 * Starts a separate HTTP or HTTPS server as the sink. Its certificate is trusted until the test
 * ends.
 */
async function sinkOver(protocol: string, listener: RequestListener) {
  const [key = '', cert = ''] = ['named-key', 'named'].map((name) =>
    readFileSync(new URL(`../../support/servers/redis-tls/${name}.pem`, import.meta.url), 'utf8'),
  );
  const trusted = getCACertificates();
  setDefaultCACertificates([cert]);
  onTestFinished(() => setDefaultCACertificates(trusted));
  const own =
    protocol === 'https' ? createHttpsServer({ key, cert }, listener) : createServer(listener);
  await once(own.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => own.close().closeAllConnections());
  const address = `${protocol}://localhost:${(own.address() as AddressInfo).port}/`;
  const sink = await createSink(address, { publish: async () => [] }, '.');
  return async (bytes: number) => sink({ ...testMessage(), data: Buffer.alloc(bytes) }, context);
}

describe('an HTTP sink', () => {
  test('that sends 100 Continue without being asked gets an error that names the fix', async () => {
    const send = await sinkOver('http', (_, response) => {
      response.writeContinue();
      response.end();
    });
    await expect(send(1)).rejects.toThrow('turn off its unrequested 100 Continue');
  });

  test('receives the push envelope, with the dedup key as Idempotency-Key', async () => {
    await post(200);
    expect(seen).toMatchObject([
      { method: 'POST', headers: { 'content-type': 'application/json', 'idempotency-key': 'k' } },
    ]);
    expect(JSON.parse(seen[0]?.body ?? '')).toMatchObject({
      message: { messageId: '5', data: 'eA==', attributes: { a: '1' } },
      subscription: 'projects/test/subscriptions/test',
    });
  });

  test.each([200, 401, 307])(
    'receives large data whole and with its length, and answers %i',
    async (status) => {
      answer = { status, headers: { location: url } };
      const sink = await createSink(url, { publish: async () => [] }, '.');
      const data = Buffer.alloc(status === 200 ? 2_100_001 : 200_000, 'abcdefg');
      const message = { ...testMessage({ attributes: { data: 'ö' } }), data };
      const result = await Promise.resolve(sink(message, context)).catch(String);
      expect(result).toEqual(
        status === 200 ? undefined : expect.stringContaining(`answered ${status}`),
      );
      const body = JSON.stringify(envelopeOf({ ...message, deliveryAttempt: 1 }));
      expect(seen).toMatchObject([
        { body, headers: { 'content-length': String(Buffer.byteLength(body)) } },
      ]);
    },
  );

  test.each([100_001, 147_456, 200_000, 10_000_000])(
    'is sent %i bytes of data in one buffer',
    (bytes) => {
      const message = { ...testMessage(), data: Buffer.alloc(bytes, 'abcdefg') };
      const expected = Buffer.from(JSON.stringify(envelopeOf(message)));
      expect(expected.equals(envelopeBodyOf(message) as Buffer)).toBe(true);
    },
  );

  test.each(['http', 'https'])(
    'that responds over %s without reading a body of any size has refused the message',
    async (protocol) => {
      const send = await sinkOver(protocol, ({ socket }, response) =>
        response.writeHead(422).end(() => socket.destroy()),
      );
      for (const bytes of [50_000, 1_500_000, 3_000_000, 10_000_000])
        await expect(send(bytes)).rejects.toMatchObject({ code: 'REFUSED' });
    },
  );

  test.each([
    ['https', 700_000, 1],
    ['https', 800_000, 2],
    ['http', 800_000, 1],
  ])(
    'is sent two messages over %s with %i bytes in %i connections',
    async (protocol, bytes, count) => {
      const sockets = new Set<unknown>();
      const send = await sinkOver(protocol, (request, response) => {
        sockets.add(request.socket);
        request.resume().on('end', () => response.writeHead(204).end());
      });
      for (const _ of [1, 2]) await send(bytes).then(() => new Promise(setImmediate));
      expect(sockets.size).toBe(count);
    },
  );

  test('receives a non-ASCII key percent-encoded', async () => {
    await post(200, {}, 'ö\n😀');
    expect(seen[0]?.headers['idempotency-key']).toBe('%C3%B6%0A%F0%9F%98%80');
  });

  test.each([
    ['order-17', '"order-17"'],
    ['17', '"17"'],
    ['a "quoted" \\ key', '"a%20%22quoted%22%20%5C%20key"'],
    ['ö\n😀', '"%C3%B6%0A%F0%9F%98%80"'],
    ['k'.repeat(256), expect.stringMatching(/^"sha256:[0-9a-f]{64}"$/)],
  ])('receives the key %j as a structured header string in quoted mode', async (key, header) => {
    await post(200, {}, key, 'quoted');
    expect(seen[0]?.headers['idempotency-key']).toEqual(header);
    expect(parseItem(String(seen[0]?.headers['idempotency-key']))[0]).toBeTypeOf('string');
  });

  test.each([200, 201, 202, 204])('that answers %d has handled the message', async (status) => {
    await expect(post(status)).resolves.toBeUndefined();
  });

  test('that returns 422 fails permanently', async () => {
    await expect(post(422)).rejects.toMatchObject({ code: 'REFUSED' });
  });

  test.each([400, 401, 403, 404, 405, 409, 410, 413, 415, 421, 423, 429, 451, 500, 503])(
    'that returns %d is retried',
    async (status) => {
      await expect(post(status)).rejects.toMatchObject({ code: 'SERVICE_UNAVAILABLE' });
    },
  );

  test('that returns 422 with Retry-After is retried', async () => {
    await expect(post(422, { 'retry-after': '1' })).rejects.toMatchObject({
      code: 'SERVICE_UNAVAILABLE',
    });
  });

  test.each([401, 403])(
    'that returns %d without a token causes an error that suggests SINK_AUDIENCE',
    async (status) => {
      await expect(post(status)).rejects.toThrow(/needs SINK_AUDIENCE, and roles\/run\.invoker/);
      expect(seen[0]?.headers).not.toHaveProperty('authorization');
    },
  );

  test('that always answers 503 with Retry-After is not called early, and runs out of attempts', async () => {
    const system = manualSystem();
    answer = { status: 503, headers: { 'retry-after': '120' } };
    const store = memoryRecordStore<DedupRecord>(system.clock);
    const options = { maxAttempts: 2 };
    const dedup = createDedup({ consumer: 'c', store, system, log: silentLog, options });
    const handle = dedup(await createSink(url, { publish: async () => [] }, '.'));
    const deliver = () => handle(testMessage(), context);

    expect(await deliver()).toMatchObject({ reason: 'failed', wait: { forMs: 120_000 } });
    await system.time.advance(119_000);
    expect([(await deliver()).kind, seen.length]).toEqual(['nack', 1]);
    await system.time.advance(1_000);
    expect([(await deliver()).kind, seen.length]).toEqual(['deadLetter', 2]);
    await system.time.advance(120_000);
    expect(await deliver()).toMatchObject({ kind: 'deadLetter', reason: 'attempts' });
    expect(seen).toHaveLength(2);
  });

  test('that sends a short Retry-After still gets exponential back-off', async () => {
    answer = { status: 429, headers: { 'retry-after': '2' } };
    const sink = await createSink(url, { publish: async () => [] }, '.');
    const delayAt = (attempt: number) =>
      sink(testMessage(), { ...context, attempt }).catch(({ retryAfterMs }) => retryAfterMs);
    expect(await Promise.all([1, 3, 8].map(delayAt))).toEqual([2_000, 4_000, 128_000]);
  });

  test('that redirects is retried, and the redirect is not followed', async () => {
    await expect(post(307, { location: '/other' })).rejects.toMatchObject({
      code: 'SERVICE_UNAVAILABLE',
    });
    expect(seen).toHaveLength(1);
  });

  test('is named by its origin in an error, without the rest of its URL', async () => {
    const error = await post(500).catch((reason: Error) => reason);
    expect(error).toMatchObject({
      message: expect.stringMatching(/^the sink http:\/\/127\.0\.0\.1:\d+ answered 500$/),
    });
  });

  test.each([301, 401, 407, 422, 500])(
    'that answers %d has that status stored as the failure',
    async (status) => {
      const failure = await post(status).catch(keptFailureOf);
      expect(failure).toEqual({ name: 'SinkError', code: `HTTP_${status}`, place: '' });
    },
  );

  test('has its response body stored with error details, but never logged', async () => {
    answer = { status: 422, headers: {} };
    const sink = await createSink(url, { publish: async () => [] }, '.', 'plain', {
      errorDetails: true,
    });
    const error = await sink(testMessage(), context).catch((thrown) => thrown);
    expect(keptFailureOf(error, true).message).toBe('said the sink');
    expect(JSON.stringify(failureOf(error, true))).not.toContain('said the sink');
  });

  test('receives the attempt number of a message that Pub/Sub does not count', async () => {
    answer = { status: 200, headers: {} };
    const sink = await createSink(url, { publish: async () => [] }, '.');
    await sink(testMessage(), { ...context, attempt: 3 });
    expect(JSON.parse(seen[0]?.body ?? '').deliveryAttempt).toBe(3);
  });

  test('that is unreachable is retried', async () => {
    const sink = await createSink(
      `http://127.0.0.1:${await freePort()}/`,
      { publish: async () => [] },
      '.',
    );
    await expect(sink(testMessage(), context)).rejects.toMatchObject({
      code: 'SERVICE_UNAVAILABLE',
      message: expect.stringContaining('ECONNREFUSED'),
      cause: expect.anything(),
    });
  });

  test.each([
    [{}, 60_000],
    [{ SINK_TIMEOUT_MS: '120000' }, 120_000],
    [{ DEDUP_MAX_RUN_MS: '5000' }, 5_000],
    [{ SINK: 'topic:orders' }, undefined],
  ])('with %j, the executor limits a call to %s ms', (variables, timeoutMs) => {
    const required = { GOOGLE_CLOUD_PROJECT: 'p', CONSUMER: 'c', SINK: url };
    expect(sinkTimeoutMsOf(configOf('dedup', { ...required, ...variables }))).toBe(timeoutMs);
  });

  test.each([
    ['', 60, expect.stringContaining("the function's timeout to 100 s")],
    ['600000', undefined, expect.stringContaining('at most 300000')],
    ['30000', 70, undefined],
    ['', undefined, undefined],
  ])(
    'with the timeout %j and an ack deadline of %s s, gets a warning only if a call can end early',
    (SINK_TIMEOUT_MS, deadline, warning) => {
      const variables = { GOOGLE_CLOUD_PROJECT: 'p', CONSUMER: 'c', SINK: url, SINK_TIMEOUT_MS };
      expect(sinkTimeoutWarningOf(configOf('dedup', variables), deadline)).toEqual(warning);
    },
  );

  test('is not called once the signal has aborted', async () => {
    const sink = await createSink(url, { publish: async () => [] }, '.');
    await expect(sink(testMessage(), { signal: AbortSignal.abort() })).rejects.toMatchObject({
      code: 'SERVICE_UNAVAILABLE',
    });
    expect(seen).toEqual([]);
  });

  test('that keeps returning 409 causes a dead letter after maxAttempts', async () => {
    const system = manualSystem();
    answer = { status: 409, headers: {} };
    const told: string[] = [];
    const log = {
      ...silentLog,
      warn: (fields: object, text: string) => void told.push(`${text}: ${JSON.stringify(fields)}`),
    };
    const store = memoryRecordStore<DedupRecord>(system.clock);
    const dedup = createDedup({ consumer: 'c', store, system, log, options: { maxAttempts: 2 } });
    const handle = dedup(await createSink(url, { publish: async () => [] }, '.'));
    const kinds: string[] = [];
    for (let delivery = 0; delivery < 3; delivery++)
      kinds.push((await handle(testMessage(), context)).kind);
    expect(kinds).toEqual(['nack', 'deadLetter', 'deadLetter']);
    expect(told).toEqual(Array(2).fill(expect.stringMatching(/^handler failed: .*answered 409/)));
    expect(seen).toHaveLength(2);
  });
});
