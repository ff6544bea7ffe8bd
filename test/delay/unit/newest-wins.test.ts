import { describe, expect, test } from 'vitest';
import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { createDelay } from '../../../src/shared/delay/on-message.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { policyAttributes } from '../../support/data/given-up-messages.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';
import { delayOf, unentered } from '../../support/setups/tasks-without-entry.ts';

const context = { signal: new AbortController().signal };
const hour = 3_600_000;

/** A publisher of messages about one invoice, and the delay layer that consumes its topic. */
function setUp(attributes: Record<string, string>, parts: Parameters<typeof setUpDelay>[0] = {}) {
  const world = setUpDelay(parts);
  const { clock, time } = world.system;
  let published = 100;
  const startMs = clock.nowMs();
  return {
    ...world,
    /** @param due an hour of the day (`at`), or a delay in milliseconds (`ms`) */
    publish(data: string, due: { at: number } | { ms: number }) {
      published += 1;
      const when =
        'at' in due
          ? { 'ptk-deliver-at': new Date(startMs + due.at * hour).toISOString() }
          : { 'ptk-delay-ms': String(due.ms) };
      const message = { data, messageId: String(published), publishTimeMs: clock.nowMs() };
      return world.delay(
        testMessage({
          ...message,
          attributes: { 'ptk-key': 'invoice 17', ...attributes, ...when },
        }),
        context,
      );
    },
    /** Advances time, and dispatches each task when it is due. */
    async pass(hours: number) {
      const untilMs = clock.nowMs() + hours * hour;
      for (;;) {
        const next = [...world.tasks.values()].sort(
          (a, b) => a.scheduledForMs - b.scheduledForMs,
        )[0];
        if (!next || next.scheduledForMs > untilMs) break;
        await time.advance(Math.max(0, next.scheduledForMs - clock.nowMs()));
        await world.release(next);
      }
      await time.advance(untilMs - clock.nowMs());
    },
    came: () => world.topics.map(([, { data }]) => Buffer.from(data).toString()),
  };
}

describe.each<[string, Record<string, string>, object]>([
  ['with an id', { 'ptk-delay-id': 'invoice 17' }, {}],
  ['without an id', {}, {}],
])('the newest message of a key, %s', (_, attributes, parts) => {
  test('replaces an earlier message with the same due time', async () => {
    const { publish, pass, came } = setUp(attributes, parts);
    await publish('pay 1000', { at: 100 });
    await pass(1);
    expect(await publish('pay 100', { at: 100 })).toEqual({ kind: 'ack', reason: 'scheduled' });
    await pass(200);
    expect(came()).toEqual(['pay 100']);
  });

  test('is delivered again after the first release, while a publisher retry is not', async () => {
    const { publish, pass, came } = setUp(attributes, parts);
    await publish('come back', { ms: 60_000 });
    await pass(0.1);
    await publish('come back', { ms: 60_000 });
    await pass(24 * 7);
    expect(came()).toHaveLength(1);
    await publish('come back', { ms: 60_000 });
    await pass(1);
    expect(came()).toHaveLength(2);
  });

  test('is delivered after the earlier task was purged', async () => {
    const { publish, pass, came, tasks } = setUp(attributes, parts);
    await publish('pay 100', { at: 100 });
    tasks.clear();
    await pass(1);
    await publish('pay 100', { at: 100 });
    await pass(200);
    expect(came()).toEqual(['pay 100']);
  });
});

test('a message scheduled without the ledger is published once if redelivered or corrected', async () => {
  for (const data of ['pay 1000', 'pay 100']) {
    const { delay, parts, tasks, task, release, topics, system } = setUpDelay();
    const message = (text: string) =>
      testMessage({ data: text, attributes: { 'ptk-key': 'invoice 17', 'ptk-delay-ms': '60000' } });
    await delayOf({ ...parts, ...unentered })(message('pay 1000'), context);
    expect(await delay(message(data), context)).toEqual({ kind: 'ack', reason: 'scheduled' });
    await system.time.advance(60_000);
    while (tasks.size > 0) await release(task(0));
    expect(topics.map(([, sent]) => Buffer.from(sent.data).toString())).toEqual([data]);
  }
});

test('a message released without the ledger is not published again when redelivered', async () => {
  const { delay, parts, tasks, task, release, topics, system } = setUpDelay();
  const message = testMessage({ attributes: { 'ptk-key': 'invoice 17', 'ptk-delay-ms': '60000' } });
  await delayOf({ ...parts, ...unentered })(message, context);
  await system.time.advance(60_000);
  await release(task(0));
  expect(await delay(message, context)).toEqual({ kind: 'ack', reason: 'scheduled' });
  while (tasks.size > 0) await release(task(0));
  expect(topics).toHaveLength(1);
});

test('a message with an entry is published once if redelivered with the ledger disabled', async () => {
  const { delay, parts, tasks, task, release, topics } = setUpDelay();
  const message = testMessage({ attributes: { 'ptk-key': 'invoice 17', 'ptk-delay-ms': '60000' } });
  await delay(message, context);
  expect(await delayOf({ ...parts, ...unentered })(message, context)).toEqual({
    kind: 'ack',
    reason: 'scheduled',
  });
  while (tasks.size > 0) await release(task(0));
  expect(topics).toHaveLength(1);
});

test('moving a message to the ledger succeeds without permission to delete its old task', async () => {
  const { parts, tasks } = setUpDelay();
  const scheduler = {
    ...parts.scheduler,
    remove: () => Promise.reject(new ToolkitError('SERVICE_UNAVAILABLE', 'PERMISSION_DENIED')),
  };
  const message = testMessage({ attributes: { 'ptk-delay-ms': '60000' } });
  await delayOf({ ...parts, ...unentered })(message, context);
  expect(await createDelay({ ...parts, scheduler })(message, context)).toEqual({
    kind: 'ack',
    reason: 'scheduled',
  });
  expect(tasks.size).toBe(2);
});

describe('a dead letter that is published again by hand', () => {
  const own = {
    'ptk-key': 'invoice 17',
    'ptk-delay-id': 'invoice 17',
    'ptk-deliver-at': '2026-01-05T00:00:00Z',
  };
  const old = testMessage({
    messageId: '7',
    data: 'pay 1000',
    attributes: { ...own, 'ptk-target': 'elsewhere' },
  });

  /** The dead letter's attributes, as written by Pub/Sub's policy or by the delay function. */
  async function deadLetterBy(who: string): Promise<Record<string, string>> {
    if (who === 'Pub/Sub') return { ...own, ...policyAttributes };
    const { topics, delay, parts } = setUpDelay();
    const verdict = await delay(old, context);
    if (verdict.kind !== 'deadLetter') expect.fail(verdict.kind);
    await deadLetterTopic(parts.publisher, 'dead').publish(old, verdict);
    return { ...topics[0]?.[1].attributes, 'ptk-target': 'final' };
  }

  test.each(['Pub/Sub', 'the delay function'])(
    'and was dead-lettered by %s is dropped if its id was since cancelled or reused',
    async (who) => {
      const attributes = await deadLetterBy(who);
      for (const meanwhile of ['nothing', 'cancel', 'schedule'] as const) {
        const { delay, delays, system, tasks, task, release, topics } = setUpDelay();
        await system.time.advance(hour);
        if (meanwhile === 'cancel') await delays.cancel('invoice 17');
        if (meanwhile === 'schedule')
          await delays.schedule({ data: Buffer.from('pay 100') }, { id: 'invoice 17', inMs: hour });
        await system.time.advance(hour / 2);
        const again = { ...old, messageId: '900', attributes, publishTimeMs: system.clock.nowMs() };
        expect(await delay(again, context)).toEqual({
          kind: 'ack',
          reason: meanwhile === 'nothing' ? 'scheduled' : 'superseded',
        });
        while (tasks.size > 0) await release(task(0));
        const came = { nothing: ['pay 1000'], cancel: [], schedule: ['pay 100'] };
        expect(topics.map(([, { data }]) => Buffer.from(data).toString())).toEqual(came[meanwhile]);
      }
    },
  );
});

test('a redelivered message with a 1 ms delay is published once, even without a store', async () => {
  const { parts, topics, release, tasks, task, system } = setUpDelay();
  const message = testMessage({
    publishTimeMs: system.clock.nowMs(),
    attributes: { 'ptk-key': 'k', 'ptk-delay-ms': '1' },
  });
  for (let delivery = 0; delivery < 3; delivery++) await createDelay(parts)(message, context);
  while (tasks.size > 0) await release(task(0));
  expect(topics).toHaveLength(1);
});

test('a republished dead letter counts the default delay from its original publish time', async () => {
  const { delay, bodies } = setUpDelay({ options: { defaultMs: hour } });
  const first = { ...testMessage({ attributes: { 'ptk-key': 'k', ...policyAttributes } }) };
  const firstMs = Date.parse(policyAttributes.CloudPubSubDeadLetterSourceTopicPublishTime);
  await delay({ ...first, publishTimeMs: firstMs + 24 * hour }, context);
  expect(bodies().map(({ dueAtMs }) => dueAtMs)).toEqual([firstMs + hour]);
});

describe('under one id', () => {
  const setUpId = () => setUp({ 'ptk-delay-id': 'invoice 17' });

  test('a message that is rescheduled and moved back keeps its original due time', async () => {
    const { publish, pass, came, delays } = setUpId();
    for (const at of [10, 11, 10]) await publish('pay', { at });
    expect(await delays.get('invoice 17')).toMatchObject({
      state: 'pending',
      dueAtMs: Date.UTC(2026, 0, 1, 10),
    });
    await pass(24);
    expect(came()).toEqual(['pay']);
  });

  test('a message that is republished after a cancel is delivered', async () => {
    const { publish, pass, came, delays } = setUpId();
    await publish('pay', { at: 10 });
    await pass(1);
    expect(await delays.cancel('invoice 17')).toEqual({ outcome: 'cancelled' });
    await pass(1);
    await publish('pay', { at: 10 });
    await pass(24);
    expect(came()).toEqual(['pay']);
  });
});
