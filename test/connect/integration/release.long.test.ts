import { once } from 'node:events';
import { createServer, type IncomingMessage, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { openToolkit } from '../../../src/connect/open.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { databaseOptions, onPostgres } from '../../support/databases/database-under-test.ts';
import {
  connections,
  createSubscription,
  queueOf,
  recorder,
} from '../../support/setups/connected.ts';

const { withQueue, tasks, emulator, waitingKeys } = connections();
const { connected, connectedAnew } = withQueue;
const account = 'tasks@shop.iam.gserviceaccount.com';

/**
 * Serves `ptk.release` on `node:http`. `answers` has the status of each finished call, or its
 * error.
 */
async function mounted(
  toolkit: () => Toolkit,
  middleware: (incoming: IncomingMessage) => unknown = () => {},
) {
  const answers: unknown[] = [];
  const server = createServer((incoming, response) => {
    Promise.resolve(middleware(incoming))
      .then(() => toolkit().release(incoming, response))
      .then(
        () => answers.push(response.statusCode),
        (error: unknown) => answers.push(error),
      );
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  /** Starts a request, and sends only half of its body. */
  const begin = async (headers = {}) => {
    const call = request(url, {
      method: 'POST',
      headers: { 'content-length': 100, ...headers },
    }).on('error', () => {});
    call.write('{"v":');
    await once(server, 'request');
    return call;
  };
  return { url, answers, begin };
}

test('close during subscribe leaves nothing pulling', async () => {
  const { pubsub } = await connectedAnew();
  // Passes in the application's own Pub/Sub client. `close` leaves such a client open, so a leaked
  // pull stream would stay open too.
  const ptk = await connected({ pubsub });
  const pulled = vi.spyOn(Object.getPrototypeOf(pubsub.subscription('any')), 'on');
  onTestFinished(() => pulled.mockRestore());
  await Promise.all([ptk.subscribe('billing', () => {}), ptk.close()]);
  expect(pulled.mock.calls.filter(([event]) => event === 'message')).toEqual([]);
});

describe('ptk.release', () => {
  test('refuses a stranger before its body has arrived, and answers 400 to a task that breaks off', async () => {
    const ptk = await connectedAnew();
    const { answers, begin } = await mounted(() => ptk);
    await begin();
    await expect.poll(() => answers).toEqual([403]);
    (await begin({ 'x-appengine-queuename': 'ptk' })).destroy();
    await expect.poll(() => answers).toEqual([403, 400]);
  });

  test('answers 503 if it cannot be opened, and after close', async () => {
    const [misconfigured, closed] = [await connectedAnew({ create: false }), await connected()];
    await closed.close();
    for (const ptk of [misconfigured, closed]) {
      const { url } = await mounted(() => ptk);
      expect((await fetch(url, { method: 'POST', body: '{}' })).status).toBe(503);
    }
  });

  test('takes the tasks for a URL on an emulator, with their tokens', async () => {
    const { url, answers } = await mounted(() => ptk);
    const ptk: Toolkit = await connectedAnew({ release: { url, account } });
    const { handle, until } = recorder();
    await ptk.subscribe('calls', handle);
    await ptk.publish('calls', { key: 'a', text: 'a', delayMs: 1 });
    await until(1);
    await expect.poll(() => answers).toEqual([200]);
    const withoutToken = await fetch(`${url}/tasks/release`, {
      method: 'POST',
      headers: { 'x-appengine-queuename': 'ptk' },
      body: '{}',
    });
    expect(withoutToken.status).toBe(403);
  });

  test('reads the body itself behind a parser of Express 4 that is for another content type', async () => {
    const { url, answers } = await mounted(
      () => ptk,
      (incoming) => Object.assign(incoming, { body: {} }),
    );
    const ptk: Toolkit = await connectedAnew({ release: { url, account } });
    await createSubscription(ptk, 'calls');
    await ptk.publish('calls', { key: 'a', text: 'a', delayMs: 1 });
    await expect.poll(() => answers).toEqual([200]);
    expect(waitingKeys('calls')).toEqual(['a']);
  });

  test('has the task retried if a framework has read the body and kept it', async () => {
    const { url, answers } = await mounted(() => ptk, text);
    const warn = vi.fn();
    const ptk: Toolkit = await connectedAnew({
      release: { url, account },
      log: { ...silentLog, warn },
    });
    await ptk.publish('calls', { key: 'a', text: 'a', delayMs: 1 });
    await expect.poll(() => answers.length).toBeGreaterThan(0);
    expect([answers[0], tasks().length]).toEqual([503, 1]);
    expect(warn).toHaveBeenCalledWith(
      { reason: expect.stringContaining('request.body') },
      'not released',
    );
  });

  test('on another database names both, and has the task retried', async () => {
    const { url, answers } = await mounted(() => other);
    const publisher = await connectedAnew({ release: { url, account } });
    const warn = vi.fn();
    const options = {
      projectId: publisher.projectId,
      emulator: emulator(),
      release: { url, account },
      log: { ...silentLog, warn },
    };
    const queues = [queueOf(publisher.projectId)];
    const elsewhere = { ...options, queues, ...databaseOptions(`${publisher.projectId}-other`) };
    const other: Toolkit = await openToolkit(
      elsewhere,
      onPostgres ? {} : { FIRESTORE_DATABASE: 'other' },
    );
    onTestFinished(other.close);
    await publisher.publish('calls', { key: 'a', text: 'a', delayMs: 1 });
    await expect.poll(() => answers[0]).toBe(500);
    const reason = expect.stringMatching(
      onPostgres
        ? /postgres:.*postgres:\w+_other.*schema/
        : /\(default\).*\/other\/.*FIRESTORE_DATABASE/,
    );
    expect(warn).toHaveBeenCalledWith(expect.objectContaining({ reason }), 'not released');
    expect(tasks()).toHaveLength(1);
  });
});
