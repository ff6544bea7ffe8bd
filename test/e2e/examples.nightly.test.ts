import { execFile } from 'node:child_process';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { PubSub } from '@google-cloud/pubsub';
import express from 'express';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { freePort } from '../../demo/processes.ts';
import { queue } from '../../examples/setting.ts';
import { connect } from '../../src/connect/connect.ts';
import { ack } from '../../src/shared/core/delivery.ts';
import { cloudTasksClient } from '../../src/shared/google/tasks-client.ts';
import { keptDeadLetters, silentLog } from '../../src/testing/doubles.ts';
import { root, textOf } from '../rules/source.ts';
import { type Backend, startBackend } from '../support/backend.ts';
import { type Deployed, startAppEngine } from '../support/deployables.ts';
import { listenTo } from '../support/received.ts';
import { seed } from '../support/seed.ts';

/** Runs the manual's examples, unchanged, on the emulator that a user would start. */
let emulator: Backend;
let appEngine: Deployed;
let pubsub: PubSub;

beforeAll(async () => {
  const port = String(await freePort());
  emulator = await startBackend({
    faults: { seed, rules: [] },
    appEngineUrl: `http://127.0.0.1:${port}`,
  });
  const env = { ...emulator.env, GOOGLE_CLOUD_PROJECT: 'ptk-example' };
  // The examples make their clients without options, so these read `process.env`.
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  appEngine = await startAppEngine({ ...env, PORT: port, FINAL_TOPIC: 'due', TASK_QUEUES: queue });
  pubsub = new PubSub();
  await pubsub.createTopic('due');
  const tasks = cloudTasksClient('ptk-example', emulator.env.CLOUD_TASKS_EMULATOR_HOST);
  await tasks.createQueue({
    parent: queue.slice(0, queue.indexOf('/queues/')),
    queue: { name: queue },
  });
  await tasks.close();
});

afterAll(async () => {
  await appEngine.kill();
  await pubsub.close();
  await emulator.close();
  vi.unstubAllEnvs();
});

async function withOrders(run: () => Promise<void>): Promise<void> {
  const [topic] = await pubsub.createTopic('orders');
  const retryPolicy = { minimumBackoff: { nanos: 50_000_000 }, maximumBackoff: { seconds: 1 } };
  const [subscription] = await topic.createSubscription('orders', { retryPolicy });
  await run();
  await subscription.delete();
  await topic.delete();
}

/** Records calls; `done` resolves after `times` calls. */
function calls<T>(times: number) {
  const made: T[] = [];
  let finish = () => {};
  const done = new Promise<void>((resolve) => {
    finish = resolve;
  });
  const call = async (given: T) => {
    made.push(given);
    if (made.length >= times) finish();
  };
  return { made, call, done };
}

/** Runs a program against the built package, and returns its output lines. */
async function printed(...args: string[]): Promise<string[]> {
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: root, env });
  return stdout.trimEnd().split('\n');
}

describe('examples', () => {
  test('quickstart: each message is handled once, in order and in its time, and the program ends', async () => {
    const lines = await printed('examples/quickstart.mjs');
    const [, shown = ''] = /```text\n(order[\s\S]*?)```/.exec(textOf('README.md')) ?? [];
    expect(lines.toSorted()).toEqual(shown.trimEnd().split('\n').toSorted());
    expect(lines.filter((line) => line.includes('step'))).toEqual([
      "order { step: 'paid' }",
      "order { step: 'packed' }",
    ]);
    expect(lines.at(-1)).toBe("reminder { call: 'customer 17' }");
  });

  test('publishing: a direct message and a message from the outbox both arrive', async () => {
    expect((await printed('examples/publish.mjs')).toSorted()).toEqual([
      'order-17 { total: 20 }',
      'order-18 { total: 35 }',
    ]);
  });

  test('subscribing: on SIGTERM the worker finishes its handler and exits with code 0', async () => {
    const running = promisify(execFile)(process.execPath, ['examples/worker.mjs'], { cwd: root });
    running.child.stdout?.once('data', () => running.child.kill('SIGTERM'));
    expect((await running).stdout).toBe('billing order-17\nbilled 20\n');
  });

  test('deduplication: an order published twice is added to the revenue once', async () => {
    expect(await printed('examples/once.mjs')).toEqual(['20']);
  });

  test('ordering: the handler receives the steps with consecutive sequence numbers', async () => {
    expect(await printed('examples/in-order.mjs')).toEqual(['1 paid', '2 packed', '3 sent']);
  });

  test('delays: a rescheduled message arrives, and can then no longer be cancelled', async () => {
    expect(await printed('examples/later.mjs')).toEqual(['rescheduled', 'call back', 'tooLate']);
  });

  test('postgres: inbox, outbox, stream and delay on PGlite, and the program ends', async () => {
    expect(await printed('examples/postgres.mjs')).toEqual([
      'order-17 placed',
      'order-17 paid',
      'order-17 reminded',
    ]);
  });

  test('testing: a reminder in manual time', async () => {
    const lines = await printed('--test', '--test-reporter=tap', 'examples/reminder.test.mjs');
    expect(lines).toContain('ok 1 - a reminder comes after an hour, and not before');
  });

  test('once: an order, its message and its entry in the ledger are there together', async () => {
    const { keepLedger, placeOrder } = await import('../../examples/transaction.ts');
    const ptk = await connect({ projectId: 'ptk-transaction', emulator: true, log: silentLog });
    await keepLedger(ptk);
    await placeOrder(ptk, 'order-17', 20);
    await expect
      .poll(async () => (await ptk.firestore.doc('ledger/order-17').get()).data())
      .toEqual({ total: 20 });
    await ptk.close();
  });

  test('deploy: a custom app acks a push when its handler returns, and nacks it if the handler throws', async () => {
    const { takePushes } = await import('../../examples/push.ts');
    const app = express();
    const handle = async ({ data }: { readonly data: Uint8Array }) => {
      if (Buffer.from(data).toString() === 'bad') throw new Error('no');
      return ack('processed');
    };
    takePushes(app, { handle, deadLetters: keptDeadLetters(), log: silentLog });
    const server = app.listen(0, '127.0.0.1');
    await once(server, 'listening');
    const push = async (text: string) => {
      const message = {
        data: Buffer.from(text).toString('base64'),
        messageId: '1',
        publishTime: '2026-01-01T00:00:00Z',
      };
      const body = JSON.stringify({ message, subscription: 'projects/p/subscriptions/s' });
      const { port } = server.address() as AddressInfo;
      return (
        await fetch(`http://127.0.0.1:${port}/`, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body,
        })
      ).status;
    };
    expect([await push('good'), await push('bad')]).toEqual([204, 500]);
    server.close();
  });

  test('once: an order published twice is charged once', () =>
    withOrders(async () => {
      const { chargeOnce } = await import('../../examples/dedup.ts');
      const { made, call, done } = calls<string>(1);
      const pull = await chargeOnce(call);
      await done;
      await pull.close();
      expect(made).toEqual(['order-17']);
    }));

  test('later: a reminder comes to the final topic once it is due', () =>
    withOrders(async () => {
      const { remindAt } = await import('../../examples/delay.ts');
      const due = await listenTo(pubsub, 'due');
      const dueAtMs = Date.now() + 400;
      const pull = await remindAt(dueAtMs);
      const [reminder] = await due.count(1);
      expect(Date.now()).toBeGreaterThanOrEqual(dueAtMs);
      expect(reminder?.data.toString()).toBe('call back');
      await Promise.all([pull.close(), due.close()]);
    }));

  test('in order: the steps of an order are handled 1, 2, 3 though the broker shuffles them', () =>
    withOrders(async () => {
      emulator.faults.replace([{ kind: 'reorder', probability: 0.5, delayMs: 200 }]);
      const { followOrder } = await import('../../examples/fifo.ts');
      const { made, call, done } = calls<string>(4);
      const pull = await followOrder(['placed', 'paid', 'packed', 'sent'], call);
      await done;
      await pull.close();
      expect(made).toEqual(['placed', 'paid', 'packed', 'sent']);
    }));
});
