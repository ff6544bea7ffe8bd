import pg from 'pg';
import { describe, expect, test, vi } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import {
  checkedConnect,
  checkedSubscribe,
  checkStoreVariables,
} from '../../../src/connect/options.ts';
import { postgres } from '../../../src/entry/postgres.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const refusal = (text: RegExp) => ({
  code: expect.stringMatching(/^(INVALID_SETTINGS|MALFORMED_MESSAGE)$/),
  message: expect.stringMatching(text),
});

describe.each(['subscribe', 'receive'] as const)('%s', (call) => {
  test.each([
    [{ dedup: { maxAttempts: 3 } }, /no option dedup\.maxAttempts;.* Use retry\.attempts$/],
    [{ fifo: { maxAttempts: 0 } }, /Use retry\.attempts, or omit it/],
    [{ dedup: { maxRunMs: 5_000 } }, /no option dedup\.maxRunMs;.* Use timeoutMs$/],
    [{ pull: { concurrency: 2 } }, /(Use|receive takes) concurrency/],
    [{ maxAttempts: 3 }, /Use retry\.attempts$/],
    [{ retry: { maxAttempts: 3 } }, /Use retry\.attempts$/],
    [{ maxRunMs: 5_000 }, /Use timeoutMs$/],
    [{ fifo: { concurrency: 2 } }, /It belongs at the top level, \{ concurrency \}$/],
    [{ retries: 3 }, /set retry: \{ attempts/],
    [{ maxRetries: 3 }, /set retry: \{ attempts/],
    [{ backoff: 3 }, /set retry: \{ attempts/],
    [{ batch: { wait: 3 } }, /Did you mean waitMs\?$/],
    [{ rate: { perSec: 3 } }, /Did you mean perSecond\?$/],
    [
      { fifo: { onPoison: { divert: { publisher: {}, topic: 'lane', topics: [] } } } },
      /no option fifo\.onPoison\.divert\.topics;/,
    ],
  ])('refuses %j, and says what to write', (options, advice) => {
    expect(() => checkedSubscribe('billing', options as never, call)).toThrow(advice);
  });

  test('takes the default for a known name that is undefined', () => {
    const options = { retry: { attempts: undefined }, timeoutMs: undefined, dedup: undefined };
    expect(checkedSubscribe('billing', options, call)).toStrictEqual({ retry: {} });
  });
});

const message = { key: 'k', text: 's3cret' };
const hourly = { everyMs: 3_600_000 };
const handle = () => {};

/** Makes a call that must be refused before it stores, publishes or looks up anything. */
async function expectRefused(call: (ptk: Toolkit) => unknown, text: RegExp) {
  const service = virtualService();
  const worker = service.start({ relay: false });
  const afterCall = vi.fn();
  Object.assign(worker, { afterCall });
  const error = await service.settled((async () => call(worker.ptk))().catch((thrown) => thrown));
  await service.advance(1_000);
  expect(error).toMatchObject(refusal(text));
  expect(String(error)).not.toContain('s3cret');
  expect([afterCall.mock.calls, service.keys(), service.lookUps.names]).toEqual([[], [], []]);
}

const callsWith: Record<string, (ptk: Toolkit, extra: object) => unknown> = {
  subscribe: (ptk, extra) => ptk.subscribe('orders', handle, extra),
  receive: (ptk, extra) => ptk.receive('orders', handle, extra),
  'receive, in token': (ptk, extra) => ptk.receive('orders', handle, { token: extra as never }),
  publish: (ptk, extra) => ptk.publish('orders', message, extra),
  'publish, in a message': (ptk, extra) => ptk.publish('orders', { ...message, ...extra }),
  'publish, in a list': (ptk, extra) => ptk.publish('orders', [message, { text: 'b', ...extra }]),
  topic: (ptk, extra) => ptk.topic('orders', extra),
  'topic.publish': (ptk, extra) => ptk.topic('orders').publish(1, extra),
  'topic.message': (ptk, extra) => ptk.topic('orders').message(1, extra),
  'topic.schedule': (ptk, extra) =>
    ptk.topic('orders').schedule(1, { id: 'a', ...hourly, ...extra }),
  'topic.subscribe': (ptk, extra) => ptk.topic('orders').subscribe('orders', handle, extra),
  'topic.receive': (ptk, extra) => ptk.topic('orders').receive('orders', handle, extra),
  'delays.cancel': (ptk, extra) => ptk.delays.cancel('id', extra),
  'delays.get': (ptk, extra) => Reflect.apply(ptk.delays.get, undefined, ['id', extra]),
  'delays.reschedule': (ptk, extra) => ptk.delays.reschedule('id', { delayMs: 1_000, ...extra }),
  'delays.schedule': (ptk, extra) =>
    ptk.delays.schedule('orders', { ...message, id: 'a' }, { ...hourly, ...extra }),
  'delays.schedule, in a message': (ptk, extra) =>
    ptk.delays.schedule('orders', { ...message, id: 'a', ...extra }, hourly),
  'streams.skip': (ptk, extra) => ptk.streams.skip('orders', 's', 1, extra),
  'streams.resume': (ptk, extra) => ptk.streams.resume('orders', 's', extra),
  'streams.resumeAll': (ptk, extra) => ptk.streams.resumeAll('orders', extra),
  'streams.reset': (ptk, extra) => ptk.streams.reset('orders', 's', { to: 1, ...extra }),
  'streams.replay': (ptk, extra) => ptk.streams.replay('orders', 's', 1, extra),
  'subscriptions.skipLost': (ptk, extra) => ptk.subscriptions.skipLost('orders', extra),
  'subscriptions.replay': (ptk, extra) => ptk.subscriptions.replay('orders', { from: 1, ...extra }),
  'deadLetters.list': (ptk, extra) => ptk.deadLetters.list(extra)[Symbol.asyncIterator]().next(),
  'deadLetters.count': (ptk, extra) => ptk.deadLetters.count(extra),
  'deadLetters.retry': (ptk, extra) => ptk.deadLetters.retry(extra),
  'deadLetters.discard': (ptk, extra) => ptk.deadLetters.discard(extra),
  retryNow: (ptk, extra) => ptk.retryNow('orders', 'k', extra),
  settled: (ptk, extra) => ptk.settled(extra),
};

test.each(Object.entries(callsWith))('%s refuses an unknown name before any effect', (_, call) =>
  expectRefused((ptk) => call(ptk, { owner: 's3cret' }), /(option|field) \S*owner/),
);

test.each(['delay', 'startAfter', 'runAt'])('publish refuses the option %s', (name) =>
  expectRefused((ptk) => ptk.publish('orders', message, { [name]: 5 }), /set delayMs or deliverAt/),
);

test.each([
  [{ ...hourly, timeZone: 'UTC' }, /timeZone does not work with everyMs/],
  [{ ...hourly, cron: '0 8 * * *' }, /cron does not work with everyMs/],
  [{ cron: '0 8 * * *', at: 1 }, /at does not work with cron/],
  [{ ...hourly, id: 'a' }, /no option id;.* It belongs in the message$/],
])('delays.schedule refuses %j', (when, text) =>
  expectRefused((ptk) => ptk.delays.schedule('orders', { ...message, id: 'a' }, when), text),
);

test('delays.reschedule refuses two due times', () =>
  expectRefused(
    (ptk) => ptk.delays.reschedule('id', { delayMs: 1_000, deliverAt: 1 }),
    /delayMs and deliverAt are both set/,
  ));

const account = 'tasks@shop.iam.gserviceaccount.com';

test.each([
  [{ region: 'eu' }, 'connect has no option release.region'],
  [{ service: 'tasks', account }, 'release takes either service, or url and account'],
  [{ service: 'tasks', url: 'https://shop.example', account }, 'release takes either service'],
])('connect refuses release: %j', (release, text) => {
  expect(() => checkedConnect({ release: release as never })).toThrow(text);
});

test('an error does not quote a secret that is given as a token', () => {
  const token = 's3cret' as never;
  expect(() => checkedConnect({ release: { token } })).toThrow(
    /^connect: release\.token is invalid; it must be platform$/,
  );
  expect(() => checkedSubscribe('billing', { token }, 'receive')).toThrow(
    /^receive: token is invalid; it must be platform, or \{ audience, account \}$/,
  );
});

describe('a variable of the functions', () => {
  test.each([
    [{ FIFO_MAX_ATTEMPTS: '3' }, 'retry.attempts', { retry: { attempts: 3 } }],
    [{ DEDUP_MAX_RUN_MS: '5000' }, 'timeoutMs', { timeoutMs: 5_000 }],
    [{ PULL_CONCURRENCY: '2' }, 'concurrency', { concurrency: 2 }],
    [{ PULL_CLOSE_TIMEOUT_MS: '2' }, 'closeTimeoutMs', { closeTimeoutMs: 2 }],
    [{ DEDUP_MODE: 'shadow' }, 'shadow', { shadow: false }],
    [{ DEDUP_KEY: 'payload', CONSUMER: 'billing' }, 'key', { key: () => 'a' }],
  ])('%j is refused unless %s is set', (environment, option, options) => {
    for (const call of ['subscribe', 'receive'] as const) {
      expect(() => checkedSubscribe('billing', {}, call, environment)).toThrow(
        `does not read ${Object.keys(environment)[0]}; give ${call} the option ${option},`,
      );
      checkedSubscribe('billing', options, call, environment);
    }
  });

  test('is accepted if it describes another consumer, or pulling beside receive', () => {
    const ofFunction = { CONSUMER: 'ptk-dedup', DEDUP_KEY: 'message-id' };
    expect(checkedSubscribe('billing', {}, 'subscribe', ofFunction)).toEqual({});
    expect(checkedSubscribe('billing', {}, 'receive', { PULL_SWEEP_EVERY_MS: '5' })).toEqual({});
  });

  test('STORE=postgres is refused only if the connection would use Firestore by default', () => {
    const environment = { STORE: 'postgres\n' };
    expect(() => checkStoreVariables({}, environment)).toThrow('pass database: postgres(pool)');
    checkStoreVariables({}, { ...environment, CONSUMER: 'ptk-dedup' });
    for (const options of [
      { database: {} },
      { firestore: {} },
      { store: 'firestore' },
      { emulator: true },
    ])
      checkStoreVariables(options as never, environment);
  });

  test('COLLECTION_PREFIX is refused on Postgres unless the schema is chosen', () => {
    const check = (options?: { schema: string }) => () =>
      checkStoreVariables(
        { database: postgres(new pg.Pool(), options) },
        { COLLECTION_PREFIX: 'staging-' },
      );
    expect(check()).toThrow('pass the schema option');
    expect(check({ schema: 'ptk' })).not.toThrow();
  });
});

test("a handler's context has no members of the engine, on a delivery or a stored retry", async () => {
  const service = virtualService();
  const { ptk } = service.start();
  const members: string[][] = [];
  const failOnce = (_: unknown, context: object) => {
    if (members.push(Object.keys(context)) === 1) throw new Error('down');
  };
  await service.settled(ptk.subscribe('orders', failOnce, { retry: { minMs: 60_000 } }));
  await service.settled(ptk.publish('orders', message));
  await service.advance(300_000);
  expect(members).toHaveLength(2);
  expect(members.flat().filter((name) => /^(places|aside|failures)$/.test(name))).toEqual([]);
});
