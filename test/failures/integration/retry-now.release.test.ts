import { expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { retry } from '../../../src/entry/index.ts';
import { served } from '../../support/clients/pushes.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections } from '../../support/setups/connected.ts';
import { until } from '../../support/time/until.ts';

const time = manualTime();
const { connectedAnew, connected, withQueue, backlog } = connections({ time });
const minute = 60_000;
const tenMinutes = {
  retryPolicy: { minimumBackoff: { seconds: 600 }, maximumBackoff: { seconds: 600 } },
};
const storedWait = { retry: { minMs: 10 * minute, maxMs: 10 * minute } };

async function createSubscription({ pubsub }: Toolkit, settings: object = {}): Promise<void> {
  const [topic] = await pubsub.createTopic('crm');
  await topic.createSubscription('crm', { ...tenMinutes, ...settings });
}

/** A handler of messages or batches that fails until it is mended. */
function broken() {
  const state = { isMended: false, failures: 0, done: [] as string[] };
  const handle = (given: object) => {
    if (!state.isMended) throw new Error(`failure ${++state.failures}`);
    for (const { data, attributes } of [given].flat() as {
      data: Buffer;
      attributes: { a: string };
    }[])
      state.done.push(`${data} ${attributes.a}`);
  };
  return { state, handle };
}

const retrying = async (ptk: Toolkit) =>
  (await storeOf(ptk, time).store.inspect.begin().retryingRuns(10)).rows;
const publish = (ptk: Toolkit, more = {}) =>
  ptk.publish('crm', { key: 'k', text: 'two\nlines', attributes: { a: 'b' }, ...more });

const modes = [
  ['a lease', {}],
  ['a transaction', { transaction: true }],
  ['a batch', { batch: { size: 1 } }],
  ['a batch in a transaction', { batch: { size: 1 }, transaction: true }],
] as const;

test.each([
  ...modes.map(([mode, options]) => [`Pub/Sub's back-off, with ${mode}`, options] as const),
  ...modes
    .slice(0, 2)
    .map(
      ([mode, options]) => [`a stored retry, with ${mode}`, { ...options, ...storedWait }] as const,
    ),
])(
  'concurrent retryNow calls run a message that failed in %s once, immediately',
  async (_, options) => {
    const ptk = await connectedAnew();
    await createSubscription(ptk);
    const { state, handle } = broken();
    await ptk.subscribe('crm', handle, { ...(options as object), consumer: 'sync' });
    await publish(ptk);
    await ptk.settled();
    const retryAtMs =
      'retry' in options ? expect.closeTo(time.nowMs() + 10 * minute, -2) : undefined;
    expect(await retrying(ptk)).toMatchObject([
      { consumer: 'sync', key: 'k', attempts: 1, canRetryNow: true, retryAtMs },
    ]);

    state.isMended = true;
    const operators = [await connected(), await connected()];
    const results = await Promise.all(
      operators.map((operator) => operator.retryNow('crm', 'k', { attempts: 1 })),
    );
    expect(results.map(({ outcome }) => outcome)).toContain('requested');
    await until('the retry', () => state.done.length > 0);
    await ptk.settled();
    expect(await ptk.retryNow('crm', 'k')).toMatchObject({ outcome: 'refused', reason: 'done' });
    expect(await retrying(ptk)).toEqual([]);

    await time.advance(11 * minute);
    expect([
      state.failures,
      state.done,
      backlog('crm'),
      await storedIn(ptk, 'retries').count(),
    ]).toEqual([1, ['two\nlines b'], 0, 0]);
  },
);

test.each([
  ["Pub/Sub's back-off", {}],
  ['a stored retry', storedWait],
])('another process wakes a push service for a message in %s', async (_, options) => {
  const ptk = await withQueue.connectedAnew({ cpu: 'requests' });
  const pushEndpoint = await served(
    (request, response) => void receiver.listener(request, response),
  );
  await createSubscription(ptk, { pushConfig: { pushEndpoint }, ackDeadlineSeconds: 60 });
  const { state, handle } = broken();
  const receiver = await ptk.receive('crm', handle, options);
  await publish(ptk, { text: 'x'.repeat(70_000) });
  await time.advance(minute);
  state.isMended = true;
  const operator = await withQueue.connected({ cpu: 'requests' });
  expect(await operator.retryNow('crm', 'k')).toEqual({
    outcome: 'requested',
    text: expect.stringContaining('runs now'),
  });
  await time.advance(2_000);
  expect(state.done.map(({ length }) => length)).toEqual([70_002]);
  await time.advance(11 * minute);
  expect([state.failures, state.done.length, backlog('crm')]).toEqual([1, 1, 0]);
});

test.each([
  ["Pub/Sub's back-off", {}],
  ['a stored retry', storedWait],
])(
  'a failed retryNow during %s uses one attempt, and a stale request is refused',
  async (_, options) => {
    const ptk = await connectedAnew();
    await createSubscription(ptk);
    const { state, handle } = broken();
    await ptk.subscribe('crm', handle, options);
    await publish(ptk);
    await ptk.settled();
    await ptk.retryNow('crm', 'k', { attempts: 1 });
    await ptk.settled();
    expect(await ptk.retryNow('crm', 'k', { attempts: 1 })).toMatchObject({
      outcome: 'refused',
      reason: 'changed',
    });
    await time.advance(9 * minute);
    expect(state.failures).toBe(2);
    state.isMended = true;
    await time.advance(2 * minute);
    expect(state.done).toHaveLength(1);
  },
);

test('a copy that was not run in time is deleted, since its key may have expired', async () => {
  const ptk = await connectedAnew();
  await createSubscription(ptk);
  const { state, handle } = broken();
  const first = await ptk.subscribe('crm', handle);
  await publish(ptk);
  await ptk.settled();
  await first.close();
  await ptk.retryNow('crm', 'k');
  const { retries } = storeOf(ptk, time).store;
  const owner = { consumer: 'crm', subscription: 'crm' };
  await retries.nextDueAtMs(owner);
  const [id = ''] = await retries.due(owner, 1);
  const copy = (await retries.get(id)) ?? expect.fail();
  await retries.remove(id, copy.version);

  // Simulates a push service that misses its wake-up: Pub/Sub's redelivery is handled, while the
  // copy that was stored for the retry stays in the database.
  state.isMended = true;
  const second = await ptk.subscribe('crm', handle);
  await time.advance(11 * minute);
  await second.close();
  await time.advance(9 * 1_440 * minute);
  await retries.put(id, copy.record, 'absent', 'forever');
  await ptk.subscribe('crm', handle);
  await ptk.settled();
  expect([state.done.length, await storedIn(ptk, 'retries').count()]).toEqual([1, 0]);
});

test('a wait that the handler asked for is ended too', async () => {
  const ptk = await connectedAnew();
  let runs = 0;
  await ptk.subscribe('crm', () => ++runs === 1 && retry({ delayMs: 600 * minute }));
  await publish(ptk);
  await ptk.settled();
  await time.advance(30 * minute);
  expect(await retrying(ptk)).toMatchObject([
    { attempts: 0, failure: undefined, canRetryNow: true },
  ]);
  expect(await ptk.retryNow('crm', 'k', { attempts: 0 })).toMatchObject({ outcome: 'requested' });
  await ptk.settled();
  expect(runs).toBe(2);
});

test.each([
  ['in-stream', {}, { stream: 's' }],
  ['not-stored', { shadow: true }, {}],
])(
  'retryNow is refused as %s, and the list shows canRetryNow: false',
  async (reason, options, message) => {
    const ptk = await connectedAnew();
    await createSubscription(ptk);
    const { state, handle } = broken();
    await ptk.subscribe('crm', handle, options);
    await publish(ptk, message);
    await ptk.settled();
    expect(await retrying(ptk)).toMatchObject([{ canRetryNow: false }]);
    expect(await ptk.retryNow('crm', 'k')).toMatchObject({ outcome: 'refused', reason });
    await ptk.settled();
    expect(state.failures).toBe(1);
  },
);

test('an unknown key is refused, and bad arguments are named', async () => {
  const ptk = await connectedAnew();
  expect(await ptk.retryNow('crm', 'k')).toMatchObject({ outcome: 'refused', reason: 'unknown' });
  await expect(ptk.retryNow('crm', '')).rejects.toThrow(/the key/);
  await expect(ptk.retryNow('crm', 'k', { attempts: -1 })).rejects.toThrow(/attempts/);
  await expect(ptk.retryNow('crm', 'k', { force: true } as object)).rejects.toThrow(/force/);
});
