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

test.each(modes)(
  'concurrent retryNow calls run a message that failed with %s once, immediately',
  async (_, options) => {
    const ptk = await connectedAnew();
    await createSubscription(ptk);
    const { state, handle } = broken();
    await ptk.subscribe('crm', handle, { ...(options as object), ...storedWait, consumer: 'sync' });
    await publish(ptk);
    await ptk.settled();
    const retryAtMs = expect.closeTo(time.nowMs() + 10 * minute, -2);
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

test('another process wakes a push service for a stored retry', async () => {
  const ptk = await withQueue.connectedAnew({ cpu: 'requests' });
  const pushEndpoint = await served(
    (request, response) => void receiver.listener(request, response),
  );
  await createSubscription(ptk, { pushConfig: { pushEndpoint }, ackDeadlineSeconds: 60 });
  const { state, handle } = broken();
  const receiver = await ptk.receive('crm', handle, storedWait);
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

test('a failed retryNow uses one attempt, and a stale request is refused', async () => {
  const ptk = await connectedAnew();
  await createSubscription(ptk);
  const { state, handle } = broken();
  await ptk.subscribe('crm', handle, storedWait);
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
});

test.each([
  ['runs at once', 0, 1],
  ['is deleted if it was not run in time, since its key may have expired', 16 * minute, 0],
])('a copy that 0.7.0 stored for retryNow %s', async (_, ageMs, runs) => {
  const ptk = await connectedAnew();
  await createSubscription(ptk);
  const { state, handle } = broken();
  const first = await ptk.subscribe('crm', handle, storedWait);
  await publish(ptk);
  await ptk.settled();
  await first.close();
  await ptk.retryNow('crm', 'k');
  const { retries } = storeOf(ptk, time).store;
  const owner = { consumer: 'crm', subscription: 'crm' };
  await retries.nextDueAtMs(owner);
  const [id = ''] = await retries.due(owner, 1);
  const { record, version } = (await retries.get(id)) ?? expect.fail();
  const copy = { ...record, isCopy: true, agedFromMs: time.nowMs() } as const;
  await retries.put(id, copy, version, 'forever');

  state.isMended = true;
  await time.advance(ageMs);
  await ptk.subscribe('crm', handle);
  await ptk.settled();
  expect([state.done.length, await storedIn(ptk, 'retries').count()]).toEqual([runs, 0]);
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

test('retryNow is refused in a stream, and the list shows canRetryNow: false', async () => {
  const ptk = await connectedAnew();
  await createSubscription(ptk);
  const { state, handle } = broken();
  await ptk.subscribe('crm', handle);
  await publish(ptk, { stream: 's' });
  await ptk.settled();
  expect(await retrying(ptk)).toMatchObject([{ canRetryNow: false }]);
  expect(await ptk.retryNow('crm', 'k')).toMatchObject({ outcome: 'refused', reason: 'in-stream' });
  await ptk.settled();
  expect(state.failures).toBe(1);
});

test('an unknown key is refused, and bad arguments are named', async () => {
  const ptk = await connectedAnew();
  expect(await ptk.retryNow('crm', 'k')).toMatchObject({ outcome: 'refused', reason: 'unknown' });
  await expect(ptk.retryNow('crm', '')).rejects.toThrow(/the key/);
  await expect(ptk.retryNow('crm', 'k', { attempts: -1 })).rejects.toThrow(/attempts/);
  await expect(ptk.retryNow('crm', 'k', { force: true } as object)).rejects.toThrow(/force/);
});

test('the cleanup of doctor --live deletes the stored retries of its own consumer', async () => {
  const ptk = await connectedAnew();
  await createSubscription(ptk);
  await ptk.subscribe('crm', broken().handle, { ...storedWait, consumer: 'sync' });
  await publish(ptk);
  await ptk.settled();
  const { store, records } = storeOf(ptk, time);
  const names = { subscription: 'crm', streams: [], unordered: [], delayIds: [], sinceMs: 0 };
  await store.probes.erase({ ...names, consumer: 'other' });
  expect(await records('ptk-retries')).toHaveLength(1);
  await store.probes.erase({ ...names, consumer: 'sync' });
  expect(await records('ptk-retries')).toEqual([]);
});
