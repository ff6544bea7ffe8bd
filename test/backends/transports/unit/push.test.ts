import { once } from 'node:events';
import { createServer, request as send } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, test } from 'vitest';
import { createDedup } from '../../../../src/low-level/dedup.ts';
import { createPush } from '../../../../src/shared/backends/transports/push.ts';
import {
  ack,
  deadLetter,
  type Handler,
  nack,
  type Verdict,
  type VerdictHandler,
} from '../../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../../src/shared/core/errors.ts';
import type { Message } from '../../../../src/shared/core/message.ts';
import type { DeadLetters } from '../../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../../src/shared/dedup/decide.ts';
import { keptDeadLetters, silentLog } from '../../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../../src/testing/memory.ts';
import { gate, manualSystem } from '../../../support/time/manual-system.ts';

const request = {
  headers: {},
  body: { message: { messageId: '5', data: 'eA==' }, subscription: 'projects/p/subscriptions/s' },
};

function setUp(handle: VerdictHandler, deadLetters: DeadLetters = keptDeadLetters()) {
  const logged: string[] = [];
  const log = {
    ...silentLog,
    error: (fields: object, text: string) => void logged.push(`${text}: ${JSON.stringify(fields)}`),
  };
  return { logged, push: createPush({ handle, deadLetters, log }) };
}

describe('push', () => {
  test.each<[number, Verdict]>([
    [204, ack('processed')],
    [204, ack('duplicate')],
    [204, ack('old')],
    [204, ack('tombstone')],
    [204, ack('scheduled')],
    [204, ack('skipped')],
    [429, nack('inProgress', 500)],
    [429, nack('early')],
    [429, nack('blocked')],
    [429, nack('leaseLost')],
    [500, nack('failed')],
    [503, nack('storeUnavailable')],
    [204, deadLetter('malformed', 'why')],
    [204, deadLetter('conflict', 'why')],
  ])('answers %d for %o', async (status, verdict) => {
    const { push } = setUp(async () => verdict);
    expect(await push(request)).toEqual({ status });
  });

  test('hands the message to its handler once', async () => {
    const handled: Message[] = [];
    const { push } = setUp(async (message) => {
      handled.push(message);
      return ack('processed');
    });
    await push(request);
    expect(handled).toMatchObject([
      { messageId: '5', data: Buffer.from('x'), subscription: 'projects/p/subscriptions/s' },
    ]);
  });

  test.each([
    undefined,
    '',
    'text',
    [],
    {},
    { message: {} },
    { message: { messageId: '5', data: '%' } },
  ])('answers 400 for the body %o, says why, and handles nothing', async (body) => {
    let runs = 0;
    const { push, logged } = setUp(async () => {
      runs += 1;
      return ack('processed');
    });
    const { status, text } = await push({ headers: {}, body });
    expect([status, runs]).toEqual([400, 0]);
    expect(text).toMatch(/is missing|is not base64/);
    expect(logged).toEqual([expect.stringContaining('push request rejected')]);
  });

  test('acks a dead letter only after storing it', async () => {
    const stored = gate();
    const order: string[] = [];
    const deadLetters = {
      publish: async () => {
        await stored.opened;
        order.push('stored');
      },
    };
    const { push } = setUp(async () => deadLetter('malformed', 'why'), deadLetters);
    const answered = push(request).then(({ status }) => order.push(`answered ${status}`));
    await new Promise(setImmediate);
    stored.open();
    await answered;
    expect(order).toEqual(['stored', 'answered 204']);
  });

  test('keeps message and reason of a dead letter', async () => {
    const deadLetters = keptDeadLetters();
    await setUp(async () => deadLetter('conflict', 'two bodies'), deadLetters).push(request);
    expect(deadLetters.kept).toMatchObject([
      { message: { messageId: '5' }, reason: 'conflict', detail: 'two bodies' },
    ]);
  });

  test('logs a dead letter as a warning, with its detail but not its payload', async () => {
    const warned: object[] = [];
    const log = {
      ...silentLog,
      warn: (fields: object, text: string) => void warned.push([text, fields]),
    };
    await createPush({
      handle: async () => deadLetter('conflict', 'two bodies'),
      deadLetters: keptDeadLetters(),
      log,
    })(request);
    expect(warned).toEqual([
      [
        'dead letter',
        {
          key: 'projects/p/subscriptions/s/5',
          messageId: '5',
          traceId: undefined,
          reason: 'conflict',
          detail: 'two bodies',
        },
      ],
    ]);
  });

  test('does not ack a dead letter that could not be stored', async () => {
    const deadLetters = {
      publish: () => Promise.reject(new ToolkitError('SERVICE_UNAVAILABLE', 'no topic')),
    };
    const { push, logged } = setUp(async () => deadLetter('malformed', 'why'), deadLetters);
    expect(await push(request)).toEqual({ status: 500 });
    expect(logged).toEqual([expect.stringContaining('no topic')]);
  });

  test('returns 500 without error details if the handler throws', async () => {
    const { push, logged } = setUp(() => Promise.reject(new Error('boom')));
    expect(await push(request)).toEqual({ status: 500 });
    expect(logged).toEqual([expect.stringContaining('boom')]);
  });
});

test('accepts a plain object as a verdict, and acks a handler that returns nothing', async () => {
  const push = (handle: unknown) =>
    createPush({
      handle: handle as VerdictHandler,
      deadLetters: keptDeadLetters(),
      log: silentLog,
    })({ headers: {}, body: request.body });
  expect(await push(async () => ({ kind: 'nack', reason: 'failed' }))).toEqual({ status: 500 });
  expect(await push(async () => undefined)).toEqual({ status: 204 });
});

test('log lines include the message’s trace id', async () => {
  const lines: object[] = [];
  const write = (fields: object) => void lines.push(fields);
  const log = { ...silentLog, debug: write, error: write };
  const traced = { traceparent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01' };
  const body = { ...request.body, message: { ...request.body.message, attributes: traced } };
  const push = (handle: VerdictHandler) =>
    createPush({ handle, deadLetters: keptDeadLetters(), log })({ headers: {}, body });
  await push(async () => ack('processed'));
  await push(() => Promise.reject(new Error('boom')));
  expect(lines).toMatchObject([
    { messageId: '5', traceId: '4bf92f3577b34da6a3ce929d0e0e4736', reason: 'processed' },
    {
      messageId: '5',
      traceId: '4bf92f3577b34da6a3ce929d0e0e4736',
      reason: 'boom',
      error: 'Error',
      code: undefined,
    },
  ]);
});

describe('a handler that takes longer than the push deadline', () => {
  const deduped = (handler: Handler) => {
    const system = manualSystem();
    const dedup = createDedup({
      consumer: 'c',
      store: memoryRecordStore<DedupRecord>(system.clock),
      system,
      log: silentLog,
    });
    return setUp(dedup(handler)).push;
  };

  test('runs once, and the redelivered request shares its result', async () => {
    const hold = gate();
    let runs = 0;
    const push = deduped(async () => {
      runs += 1;
      await hold.opened;
    });
    const answers = [push(request), push(request)];
    hold.open();
    expect(await Promise.all(answers)).toEqual([{ status: 204 }, { status: 204 }]);
    expect(await push(request)).toEqual({ status: 204 });
    expect(runs).toBe(1);
  });

  test('fails both requests on an error, and runs again for a third request', async () => {
    const hold = gate();
    let runs = 0;
    const push = deduped(async () => {
      if (++runs > 1) return;
      await hold.opened;
      throw new Error('boom');
    });
    const answers = [push(request), push(request)];
    hold.open();
    expect(await Promise.all(answers)).toEqual([{ status: 500 }, { status: 500 }]);
    expect(await push(request)).toEqual({ status: 204 });
    expect(runs).toBe(2);
  });

  test('is not aborted when the platform drops the request', async () => {
    const started = gate();
    const hold = gate();
    const signals: AbortSignal[] = [];
    const push = deduped(async (_, { signal }) => {
      signals.push(signal);
      started.open();
      await hold.opened;
    });
    const givenUp = gate();
    const server = createServer(async (_, response) => {
      response.once('close', givenUp.open);
      const { status } = await push(request);
      response.writeHead(status).end();
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const first = send({ port, host: '127.0.0.1', method: 'POST' }).on('error', () => {});
    first.end();
    await started.opened;
    first.destroy();
    await givenUp.opened;
    const second = send({ port, host: '127.0.0.1', method: 'POST' }).end();
    hold.open();
    const [answer] = await once(second, 'response');
    expect(answer.statusCode).toBe(204);
    expect(signals.map(({ aborted }) => aborted)).toEqual([false]);
    server.closeAllConnections();
    server.close();
  });
});
