import { expect, test } from 'vitest';
import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { memoryPayloadStore } from '../../../src/testing/memory-delays.ts';
import { givenUp } from '../../support/data/given-up-messages.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';
import { unentered } from '../../support/setups/tasks-without-entry.ts';
import { redriving } from '../support/memory-redriving.ts';

const hour = 3_600_000;
const context = { signal: new AbortController().signal };
const id = 'invoice-17';
type World = ReturnType<typeof setUpDelay>;

const release = async (world: World): Promise<string[]> => {
  await world.system.time.advance(100 * hour);
  while (world.tasks.size > 0) await world.release(world.task(0));
  return world.topics.map(([, { data }]) => Buffer.from(data).toString());
};

/**
 * Pub/Sub dead-letters a delayed message while the delay function is down. `happens` then acts on
 * the message's delay id, and an operator redrives the message.
 */
async function redriveAfter(happens: (world: World) => Promise<unknown>) {
  const world = setUpDelay();
  const due = { 'ptk-deliver-at': new Date(world.system.clock.nowMs() + 50 * hour).toISOString() };
  const { letters, ask, publisher } = redriving();
  await letters.topic.publish('dead', [
    givenUp('old amount', { 'ptk-key': 'v1', 'ptk-delay-id': id, ...due }),
  ]);
  await world.system.time.advance(hour);
  await happens(world);
  await world.system.time.advance(hour);
  await ask('accept-new');
  for (const { message, messageId } of publisher.published) {
    const { data, attributes } = message;
    await world.delay(
      testMessage({ messageId, data, attributes, publishTimeMs: world.system.clock.nowMs() }),
      context,
    );
  }
  return release(world);
}

test.each<[string, (world: World) => Promise<unknown>, string[]]>([
  ['nothing happened to its id', async () => {}, ['old amount']],
  ['its id was cancelled', ({ delays }) => delays.cancel(id), []],
  [
    'something else was scheduled under its id',
    ({ delays }) =>
      delays.schedule({ key: 'v2', data: Buffer.from('new amount') }, { id, inMs: hour }),
    ['new amount'],
  ],
])(
  'a redriven delayed message respects the latest state of its id if %s',
  async (_, happens, published) => {
    expect(await redriveAfter(happens)).toEqual(published);
  },
);

test('a delayed message that is redriven twice does not override a later cancel', async () => {
  const world = setUpDelay();
  const { letters, ask, publisher } = redriving();
  const due = { 'ptk-deliver-at': new Date(world.system.clock.nowMs() + 50 * hour).toISOString() };
  await letters.topic.publish('dead', [
    givenUp('old amount', { 'ptk-key': 'v1', 'ptk-delay-id': id, ...due }),
  ]);
  await ask('accept-new');
  await world.system.time.advance(hour);
  await world.delays.cancel(id);
  const [first] = publisher.published.splice(0);
  const sentAt = {
    CloudPubSubDeadLetterSourceTopicPublishTime: new Date(
      world.system.clock.nowMs() + hour,
    ).toISOString(),
  };
  const { data, attributes } = givenUp('old amount', first?.message.attributes);
  await letters.topic.publish('dead', [{ data, attributes: { ...attributes, ...sentAt } }]);
  await ask('accept-new');
  await world.system.time.advance(2 * hour);
  for (const { message, messageId } of publisher.published)
    await world.delay(
      testMessage({ ...message, messageId, publishTimeMs: world.system.clock.nowMs() }),
      context,
    );
  expect([publisher.published.length, await release(world)]).toEqual([1, []]);
});

test('a dead letter of another subscription counts as a new schedule for its delay id', async () => {
  const world = setUpDelay();
  await world.system.time.advance(hour);
  await world.delays.schedule({ key: 'v2', data: Buffer.from('before') }, { id, inMs: hour });
  await world.system.time.advance(1);
  const { data, attributes } = givenUp('retry', {
    'ptk-key': 'v3',
    'ptk-delay-id': id,
    'ptk-delay-ms': '1000',
  });
  const elsewhere = { ...attributes, CloudPubSubDeadLetterSourceSubscription: 'other' };
  await world.delay(
    testMessage({
      messageId: '9',
      data,
      attributes: elsewhere,
      publishTimeMs: world.system.clock.nowMs(),
    }),
    context,
  );
  expect(await release(world)).toEqual(['retry']);
});

test.each<[string, (world: World, dueAtMs: number) => Promise<unknown>]>([
  [
    'message',
    ({ delay }, dueAtMs) => {
      const attributes = {
        'ptk-key': 'v1',
        'ptk-target': 'mails',
        'ptk-deliver-at': new Date(dueAtMs).toISOString(),
      };
      return delay(testMessage({ data: 'call back', attributes }), context);
    },
  ],
  [
    'call',
    ({ delays }, at) =>
      delays.schedule({ key: 'v1', data: Buffer.from('call back'), target: 'mails' }, { id, at }),
  ],
])(
  'a failed release that was scheduled by %s is redriven to its own target topic',
  async (_, schedule) => {
    const { letters, ask, publisher } = redriving();
    const targets = ['mails'];
    const deadLetters = deadLetterTopic(letters.topic, 'dead');
    const world = setUpDelay({ targets }, { deadLetters }, { targets });
    await schedule(world, world.system.clock.nowMs() + hour);
    world.failure.publish = new ToolkitError('REFUSED', 'it does not fit the schema');
    await release(world);
    world.failure.publish = undefined;
    expect(await ask('accept-new')).toEqual({ accepted: 1, kept: 0, left: 0 });
    for (const { topic, message, messageId } of publisher.published) {
      if (topic === 'mails') world.topics.push([topic, message]);
      else
        await world.delay(
          testMessage({ ...message, messageId, publishTimeMs: world.system.clock.nowMs() }),
          context,
        );
    }
    expect(
      world.topics.map(([topic, { attributes }]) => [topic, attributes['ptk-target']]),
    ).toEqual([['mails', undefined]]);
  },
);

/**
 * Fails a release on its only attempt, redrives the resulting dead letter, and passes the
 * republished message to the delay function.
 */
async function afterOneAttempt(
  message: Partial<Message>,
  dispatchMs: number,
  fail: (world: World) => () => void,
) {
  const { letters, ask, publisher, told } = redriving();
  const payloads = memoryPayloadStore();
  const deadLetters = deadLetterTopic(letters.topic, 'dead');
  const world = setUpDelay(
    { ...unentered, payloads },
    { payloads, deadLetters, options: { maxAttempts: 1 } },
  );
  const { data = Buffer.from('x'), attributes } = message;
  await world.delay(testMessage({ data, attributes: { 'ptk-key': 'v1', ...attributes } }), context);
  await world.system.time.advance(dispatchMs);
  const mend = fail({ ...world, payloads });
  await world.release(world.task(0));
  mend();
  await ask('accept-new', { openPayloads: async () => payloads });
  const sent = publisher.published.map(({ message }) => message.attributes);
  for (const { message, messageId } of publisher.published)
    await world.delay(
      testMessage({ ...message, messageId, publishTimeMs: world.system.clock.nowMs() }),
      context,
    );
  return { ...world, told, sent };
}

test('a redrive loads a previously unreadable payload, and keeps the sequence number', async () => {
  const place = { 'ptk-stream': 's', 'ptk-seq': '7', 'ptk-epoch': '1' };
  const attributes = { 'ptk-delay-ms': '60000', ...place };
  const { topics, told } = await afterOneAttempt(
    { data: Buffer.alloc(200_000, 7), attributes },
    60_000,
    ({ payloads }) => {
      const { get } = payloads;
      payloads.get = () =>
        Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'the payload store is down'));
      return () => {
        payloads.get = get;
      };
    },
  );
  expect(told).toEqual(['accepted']);
  expect(
    topics.map(([topic, { data, attributes }]) => [topic, data.length, attributes]),
  ).toMatchObject([['final', 200_000, { 'ptk-key': 'v1', ...place }]]);
});

test('a message dead-lettered between hops keeps its due time when redriven', async () => {
  const due = { 'ptk-deliver-at': new Date(Date.UTC(2026, 0, 1) + 40 * 24 * hour).toISOString() };
  const { topics, tasks, sent } = await afterOneAttempt(
    { attributes: due },
    25 * 24 * hour,
    ({ failure }) => {
      failure.schedule = new ToolkitError('SERVICE_UNAVAILABLE', 'Cloud Tasks is down');
      return () => {
        failure.schedule = undefined;
      };
    },
  );
  expect([sent, topics, tasks.size]).toEqual([[expect.objectContaining(due)], [], 1]);
});
