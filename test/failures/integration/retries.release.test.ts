import { readFileSync } from 'node:fs';
import { WriteBatch } from '@google-cloud/firestore';
import { describe, expect, test, vi } from 'vitest';
import type { SubscribeOptions, Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { checkIndexes } from '../../../src/emulator/firestore/index-definitions.ts';
import { nack, retry, ToolkitError } from '../../../src/entry/index.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { splitBetweenDatabases } from '../../support/databases/split-variants.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { failStatements } from '../../support/fakes/store-faults.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';

const time = manualTime();
const indexes = checkIndexes(
  JSON.parse(
    readFileSync(new URL('../../../terraform/firestore.indexes.json', import.meta.url), 'utf8'),
  ),
);
const { connectedAnew, connected, backlog, emulator } = connections({
  time,
  firestore: { indexes },
});
const minute = 60_000;
const month = 31 * 1_440 * minute;

const stored = (ptk: Toolkit) => storedIn(ptk, 'retries').records();

/** Resolves once all deliveries are acked, and nothing that is stored is due or running. */
const quiet = (ptk: Toolkit, waiting: number) =>
  expect
    .poll(async () => {
      const records = await stored(ptk);
      return [
        backlog('crm'),
        records.length,
        records.some(({ runId, dueAtMs }) => runId !== '' || Number(dueAtMs) <= time.nowMs()),
      ];
    })
    .toEqual([0, waiting, false]);

/**
 * A handler that returns the next entry of `answers[text]` on each call, or throws it if it is an
 * error. It succeeds once the entries have run out.
 */
function scripted(answers: Record<string, unknown[]>) {
  const runs: string[] = [];
  const handle = async (message: { text(): string }, { attempt }: { attempt: number }) => {
    const text = message.text().slice(0, 10).trim();
    runs.push(`${text}${attempt}`);
    const answer = answers[text]?.shift();
    if (answer instanceof Error) throw answer;
    return answer;
  };
  return { runs, handle, ran: (...all: string[]) => expect.poll(() => runs).toEqual(all) };
}

async function subscribed(answers: Record<string, unknown[]>, options: SubscribeOptions = {}) {
  const ptk = await connectedAnew();
  const script = scripted(answers);
  await ptk.subscribe('crm', script.handle, { topic: 'orders', ...options } as never);
  return { ptk, ...script };
}

const down = () => new TypeError('down');
const ways = [undefined, 's'].flatMap((stream) =>
  [false, true].map((transaction) => ({ stream, transaction })),
);

/**
 * The ways in which a handler can ask for a delayed retry. Each way to subscribe is tested with one
 * of them, and with all of them in `npm run test:search`.
 */
const delays: [string, () => unknown][] = [
  ['retry with delayMs', () => retry({ delayMs: month })],
  ['retry with at', () => retry({ at: new Date(time.nowMs() + month) })],
  ['nack with a delay', () => nack('inProgress', month)],
  ['an error with retryAfterMs', () => new ToolkitError('IN_PROGRESS', 'busy', undefined, month)],
];

describe.each(splitBetweenDatabases(ways))('stream: $stream, transaction: $transaction', (way) => {
  const { stream, transaction } = way;
  const messageOf = (text: string) => ({ key: text, text, stream });
  const ownDelay = delays.filter((_, index) => index === ways.indexOf(way));

  test.each(searchSize({ usual: ownDelay, search: delays }))(
    '%s is stored and acked, runs at its time and is no failed attempt',
    async (_, answer) => {
      const { ptk, ran } = await subscribed(
        { a: [answer()] },
        { transaction, retry: { attempts: 1 } },
      );
      await ptk.publish('orders', messageOf('a'));
      await ran('a1');
      await quiet(ptk, 1);
      await time.advance(month - 1);
      await quiet(ptk, 1);
      await ran('a1');
      await time.advance(1);
      await ran('a1', 'a1');
      await quiet(ptk, 0);
      expect(await ptk.deadLetters.count()).toBe(0);
    },
  );

  test('a duplicate does not run a retry early, and no other subscription sees the retry', async () => {
    const { ptk, ran } = await subscribed({ a: [retry({ delayMs: minute })] }, { transaction });
    await createSubscription(ptk, 'audit', 'orders');
    await ptk.publish('orders', messageOf('a'));
    await ran('a1');
    await quiet(ptk, 1);
    const [seen] = emulator().pubsub.messages(`projects/${ptk.projectId}/subscriptions/audit`);
    await ptk.pubsub
      .topic('orders')
      .publishMessage({ data: Buffer.from('a'), attributes: { ...seen?.message.attributes } });
    await quiet(ptk, stream ? 1 : 2);
    await ran('a1');
    await time.advance(minute);
    await expect.poll(async () => time.advance(1_000).then(() => stored(ptk))).toEqual([]);
    await ran('a1', 'a1');
    expect(backlog('audit')).toBe(2);
  });

  test('another process runs the retry, also of a body that no document holds', async () => {
    const { ptk, ran } = await subscribed({ a: [retry({ delayMs: month })] }, { transaction });
    const text = 'a'.padEnd(stream ? 900_000 : 2_000_000);
    await ptk.publish('orders', { key: 'a', text, stream });
    await ran('a1');
    await quiet(ptk, 1);
    await ptk.close();
    await time.advance(month);
    const { got, handle, until } = recorder();
    await (await connected()).subscribe('crm', handle, { transaction } as never);
    await until(1);
    expect(got[0] === text).toBe(true);
  });

  test('failures back off exponentially, and the last one makes a dead letter', async () => {
    const options = {
      transaction,
      retry: { attempts: 3, minMs: minute, maxMs: month },
      fifo: { onPoison: 'deadLetter' },
    } as const;
    const { ptk, ran } = await subscribed({ a: [down(), nack('failed'), down()] }, options);
    await ptk.publish('orders', messageOf('a'));
    for (const [waitMs, ...runs] of [
      [minute, 'a1'],
      [2 * minute, 'a1', 'a2'],
    ] as const) {
      await ran(...runs);
      await quiet(ptk, 1);
      const dueInMs = Number((await stored(ptk))[0]?.dueAtMs) - time.nowMs();
      expect(dueInMs).toBeGreaterThanOrEqual(waitMs);
      expect(dueInMs).toBeLessThanOrEqual(1.25 * waitMs + 1);
      await time.advance(dueInMs + 1);
    }
    await ran('a1', 'a2', 'a3');
    await expect.poll(() => ptk.deadLetters.count()).toBe(1);
    expect((await ptk.deadLetters.list()[Symbol.asyncIterator]().next()).value).toMatchObject({
      key: 'a',
      reason: 'attempts',
      attempts: 3,
    });
    await quiet(ptk, 0);
    await ptk.deadLetters.retry({});
    await ran('a1', 'a2', 'a3', 'a1');
  });
});

describe('a stream', () => {
  async function waiting() {
    const found = await subscribed({ a: [retry({ delayMs: month })] }, { fifo: { holdMs: 1 } });
    for (const text of ['a', 'b'])
      await found.ptk.publish('orders', { key: text, text, stream: 's' });
    await found.ran('a1');
    await quiet(found.ptk, 1);
    return found;
  }

  test('waits for its retry, and is shown as waiting and not as blocked', async () => {
    const { ptk, ran } = await waiting();
    const retryAtMs = time.nowMs() + month;
    await time.advance(month - minute);
    const status = await ptk.streams.status('crm', 's');
    expect(status).toMatchObject({ state: 'waiting', attempts: 0, parked: 2, triedMs: 0 });
    expect(status.retryAtMs).toBeCloseTo(retryAtMs, -1);
    expect(await ptk.streams.blocked()).toEqual([]);
    await time.advance(minute + 1);
    await ran('a1', 'a1', 'b1');
  });

  test('goes on at once after resume', async () => {
    const { ptk, ran } = await waiting();
    await ptk.streams.resume('crm', 's');
    await ran('a1', 'a1', 'b1');
  });
});

describe.each(splitBetweenDatabases([false, true]))(
  'an ordering key, transaction: %s',
  (transaction) => {
    test('waits behind its stored message, in any process, while other keys go on; a copy of a finished message is not stored', async () => {
      const ptk = await connectedAnew();
      await ptk.pubsub.createTopic('orders');
      await ptk.pubsub.createSubscription('orders', 'crm', { enableMessageOrdering: true });
      const { handle, ran } = scripted({ b: [retry({ delayMs: month })], c: [down()] });
      const options = { transaction, retry: { minMs: 60 * minute } } as never;
      const first = await ptk.subscribe('crm', handle, options);
      const publish = async (orderingKey: string, ...texts: string[]) => {
        for (const text of texts) {
          await ptk.publish('orders', { key: text, text, orderingKey });
          await expect.poll(() => backlog('crm')).toBe(0);
        }
      };
      await publish('k', 'a', 'b', 'c');
      await first.close();
      await (await connected()).subscribe('crm', handle, options);
      await publish('k', 'a', 'd');
      await publish('other', 'x');
      await ran('a1', 'b1', 'x1');
      await quiet(ptk, 3);
      await time.advance(month + 1);
      await ran('a1', 'b1', 'x1', 'b1', 'c1');
      await quiet(ptk, 2);
      await time.advance(60 * minute + 1);
      await ran('a1', 'b1', 'x1', 'b1', 'c1', 'c2', 'd1');
      await quiet(ptk, 0);
    });

    async function ordered(answers: Record<string, unknown[]>, ...texts: string[]) {
      const ptk = await connectedAnew();
      await ptk.pubsub.createTopic('orders');
      await ptk.pubsub.createSubscription('orders', 'crm', {
        enableMessageOrdering: true,
        retryPolicy: { minimumBackoff: { seconds: 1 } },
      });
      const script = scripted(answers);
      await ptk.subscribe('crm', script.handle, { transaction } as never);
      for (const text of texts) await ptk.publish('orders', { key: text, text, orderingKey: 'k' });
      await quiet(ptk, texts.length);
      return { ptk, ...script };
    }

    test('does not run a stored copy whose original finished longer ago than dedup remembers', async () => {
      const { ptk, ran } = await ordered(
        { a: [retry({ delayMs: minute })], b: [retry({ delayMs: month })] },
        'a',
        'b',
        'a',
      );
      await time.advance(minute);
      await ran('a1', 'a1', 'b1');
      await quiet(ptk, 2);
      await time.advance(month / 6);
      await quiet(ptk, 1);
      await time.advance(month);
      await quiet(ptk, 0);
      await ran('a1', 'a1', 'b1', 'b1');
    });

    test('does not count the time behind another message as time of failing', async () => {
      const { ptk, ran } = await ordered({ a: [retry({ delayMs: month })], b: [down()] }, 'a', 'b');
      await time.advance(month);
      await ran('a1', 'a1', 'b1');
      await quiet(ptk, 1);
      await time.advance(minute);
      await ran('a1', 'a1', 'b1', 'b2');
    });
  },
);

test("the subscription's retry policy and dead-letter policy do not apply", async () => {
  const ptk = await connectedAnew();
  for (const topic of ['orders', 'dead']) await ptk.pubsub.createTopic(topic);
  await ptk.pubsub.createSubscription('orders', 'crm', {
    retryPolicy: { minimumBackoff: { seconds: 600 }, maximumBackoff: { seconds: 600 } },
    deadLetterPolicy: {
      deadLetterTopic: `projects/${ptk.projectId}/topics/dead`,
      maxDeliveryAttempts: 5,
    },
  });
  const { handle, ran } = scripted({ a: Array.from({ length: 7 }, down) });
  await ptk.subscribe('crm', handle, { retry: { attempts: 8, maxMs: 0 } });
  await ptk.publish('orders', { text: 'a' });
  await ran('a1', 'a2', 'a3', 'a4', 'a5', 'a6', 'a7', 'a8');
});

test('the subscription that replaces a deleted one runs its retries', async () => {
  const { ptk, handle, ran } = await subscribed({ a: [retry({ delayMs: minute })] });
  await ptk.publish('orders', { text: 'a' });
  await ran('a1');
  await quiet(ptk, 1);
  await ptk.close();
  const next = await connected();
  await next.pubsub.subscription('crm').delete();
  await next.subscribe('crm-2', handle, { topic: 'orders', consumer: 'crm' });
  await time.advance(minute);
  await ran('a1', 'a1');
});

/** The first retry record cannot be created. */
function refuseFirstRetry() {
  if (onPostgres) return failStatements(/INSERT INTO \S+\.retries/, { times: 1 });
  const create = WriteBatch.prototype.create as (...call: unknown[]) => WriteBatch;
  let count = 0;
  const spy = vi.spyOn(WriteBatch.prototype, 'create').mockImplementation(function (
    this: unknown,
    ...call: unknown[]
  ) {
    if (Object(call[0]).parent.id !== 'ptk-retries' || count > 0) return create.apply(this, call);
    count += 1;
    throw Object.assign(new Error('refused'), { code: 3 });
  });
  return { mend: () => spy.mockRestore(), count: () => count };
}

test('a message whose wait cannot be stored is nacked, and still does not run early', async () => {
  const ptk = await connectedAnew();
  await createSubscription(ptk, 'crm', 'orders');
  const refusal = refuseFirstRetry();
  const { handle, ran } = scripted({ a: [retry({ delayMs: minute })] });
  await ptk.subscribe('crm', handle);
  await ptk.publish('orders', { text: 'a' });
  await quiet(ptk, 1).finally(refusal.mend);
  expect(refusal.count()).toBe(1);
  await ran('a1');
});

test('the example of the manual backs off, pauses, and gives up on an unknown customer', async () => {
  const { syncToCrm } = await import(
    new URL('../../../examples/retries.mjs', import.meta.url).href
  );
  const ptk = await connectedAnew();
  const statuses = [503, 429, 422];
  const attempts: number[] = [];
  await syncToCrm(ptk, async (_: unknown, { attempt }: { attempt: number }) => ({
    status: statuses[attempts.push(attempt) - 1],
  }));
  await ptk.publish('orders', { json: { id: 7 } });
  for (const [index, waitMs] of [1_250, 10 * minute].entries()) {
    await expect.poll(() => attempts).toHaveLength(index + 1);
    await quiet(ptk, 1);
    await time.advance(waitMs);
  }
  await expect.poll(() => ptk.deadLetters.count({ reason: 'refused' })).toBe(1);
  expect(attempts).toEqual([1, 2, 2]);
});

test('the hooks example gives its handler the key, and reports an invalid body', async () => {
  const { currentKey, subscribeToCrm } = await import(
    new URL('../../../examples/hooks.mjs', import.meta.url).href
  );
  const ptk = await connectedAnew();
  const hooks = { send: vi.fn(() => currentKey.getStore()), report: vi.fn(), notify: vi.fn() };
  await subscribeToCrm(ptk, hooks);
  await ptk.publish('crm', [
    { key: 'good', json: {} },
    { key: 'bad', text: '{' },
  ]);
  await ptk.settled();
  expect(hooks.send.mock.results).toMatchObject([{ value: 'good' }]);
  expect(hooks.report.mock.calls).toMatchObject([
    [{ code: 'MALFORMED_MESSAGE' }, { attempt: 1, next: 'deadLetter' }],
  ]);
  expect(hooks.notify.mock.calls).toEqual([['bad: malformed']]);
});

test('a retry that is thrown waits as one that is returned', async () => {
  const ptk = await connectedAnew();
  await ptk.subscribe('crm', () => Promise.reject(retry({ delayMs: minute })), {
    retry: { attempts: 1 },
  });
  await ptk.publish('crm', { text: 'a' });
  await ptk.settled();
  expect([await ptk.deadLetters.count(), (await stored(ptk)).length]).toEqual([0, 1]);
});

test.each<[SubscribeOptions, string]>([
  [{ retry: { attempts: 0 } }, 'retry.attempts is 0; it must be a whole number from 1 to 1000'],
  [{ retry: { minMs: -1 } }, 'retry.minMs is -1; it must be a whole number from 0 to 31622400000'],
  [
    { retry: { minMs: 5, maxMs: 4 } },
    'retry.minMs is 5; it must be a whole number from 0 to retry.maxMs, which is 4',
  ],
  [{ retry: { attempt: 3 } as never }, 'Did you mean attempts?'],
])('subscribe refuses %j', async (options, text) => {
  await expect(subscribed({}, options)).rejects.toThrow(text);
});
