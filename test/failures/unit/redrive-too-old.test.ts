import { expect, test } from 'vitest';
import { createSink } from '../../../functions/sink.ts';
import { createVersioned } from '../../../src/documents/versioned.ts';
import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { memoryVersionedDocuments } from '../../../src/testing/memory-documents.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { manualSystem, settled } from '../../support/time/manual-system.ts';
import { redriving } from '../support/memory-redriving.ts';

const day = 86_400_000;
const { signal } = new AbortController();

/** A versioned document that remembers only one event, and an operator on the same clock. */
function setUp() {
  const { letters, ask, publisher } = redriving();
  const system = manualSystem();
  const applied: string[] = [];
  const versioned = createVersioned<{ readonly last: string }>({
    consumer: 'c',
    documents: memoryVersionedDocuments(),
    documentOf: () => 'account',
    system,
    log: silentLog,
    options: { maxEvents: 1 },
  });
  const handle = versioned(({ data }) => {
    applied.push(Buffer.from(data).toString());
    return { last: applied.join() };
  });
  const deliver = async (message: Message) => {
    const verdict = await settled(system, handle(message, { signal }));
    if (verdict.kind === 'deadLetter')
      await deadLetterTopic(letters.topic, 'dead').publish(message, verdict);
    return verdict.reason;
  };
  /** Delivers an event that is published at the current time. */
  const event = (data: string, more: Partial<Message> = {}) =>
    deliver(
      testMessage({
        data,
        attributes: { 'ptk-key': data },
        publishTimeMs: system.clock.nowMs(),
        ...more,
      }),
    );
  const deliverPublished = async () => {
    const messages = publisher.published.splice(0);
    const reasons: string[] = [];
    for (const { message, messageId } of messages)
      reasons.push(
        await event(Buffer.from(message.data).toString(), {
          messageId,
          attributes: message.attributes,
        }),
      );
    return reasons;
  };
  return {
    system,
    applied,
    event,
    versioned: handle,
    letters,
    ask,
    redrive: (more = {}) => ask('accept-new', { system, ...more }),
    publisher,
    deliverPublished,
  };
}

async function withTooOld() {
  const all = setUp();
  await all.event('a');
  await all.event('b');
  expect(await all.event('late', { publishTimeMs: all.system.clock.nowMs() - day })).toBe('tooOld');
  return all;
}

test('an accepted tooOld event is applied to its versioned document once', async () => {
  const { redrive, deliverPublished, applied, system, publisher } = await withTooOld();
  await system.time.advance(day);
  expect(await redrive()).toEqual({ accepted: 1, kept: 0, left: 0 });
  const [sent] = publisher.published;
  if (sent) publisher.published.push(sent);
  expect([await deliverPublished(), applied]).toEqual([
    ['processed', 'duplicate'],
    ['a', 'b', 'late'],
  ]);
});

test('a repeated redrive is not applied again after the document has evicted the event', async () => {
  const { redrive, deliverPublished, applied, system, event, letters } = await withTooOld();
  await system.time.advance(1_000);
  await expect(
    redrive({ deadLetters: { ...letters, ack: () => Promise.reject(new Error('killed')) } }),
  ).rejects.toThrow('killed');
  expect(await deliverPublished()).toEqual(['processed']);
  await system.time.advance(1_000);
  await event('c');
  await system.time.advance(1_000);
  expect(await redrive()).toEqual({ accepted: 1, kept: 0, left: 0 });
  expect([await deliverPublished(), applied]).toEqual([['tooOld'], ['a', 'b', 'late', 'c']]);
});

test('if two operators accept a dead letter concurrently, only one republishes it', async () => {
  const { redrive, deliverPublished, letters, applied, system } = await withTooOld();
  await system.time.advance(1_000);
  const given = letters.kept();
  const box = () => {
    let pulls = 0;
    return { ...letters, pull: async () => (pulls++ === 0 ? given : []) };
  };
  const counts = await Promise.all([
    redrive({ deadLetters: box() }),
    redrive({ deadLetters: box() }),
  ]);
  expect(counts.map(({ accepted }) => accepted).toSorted()).toEqual([0, 1]);
  expect([await deliverPublished(), applied]).toEqual([['processed'], ['a', 'b', 'late']]);
});

test.each([
  ['the next consumer', 'still lists the original', 0],
  ['the next consumer', 'has evicted the original', 2],
  ['the same consumer', 'still lists the original', 0],
  ['the same consumer', 'has evicted the original', 2],
])('an accepted replacement updates the document of %s, which %s', async (whose, _, later) => {
  const { event, versioned, letters, ask, applied, system } = setUp();
  const store = memoryRecordStore<DedupRecord>(system.clock);
  const next = recordingPublisher();
  const first = createDedup({ consumer: 'first', store, system, log: silentLog })(
    whose === 'the next consumer' ? await createSink('topic:next', next, '.') : versioned,
  );
  const order = async (
    messageId: string,
    { data, attributes }: Pick<Message, 'data' | 'attributes'>,
  ) => {
    const message = testMessage({
      messageId,
      data,
      attributes,
      publishTimeMs: system.clock.nowMs(),
    });
    const verdict = await settled(system, first(message, { signal }));
    if (verdict.kind === 'deadLetter')
      await deadLetterTopic(letters.topic, 'dead').publish(message, verdict);
    for (const sent of next.published.splice(0))
      await settled(system, versioned({ ...message, ...sent.message }, { signal }));
    return verdict.reason;
  };
  const attributes = { 'ptk-key': 'order' };
  expect(await order('1', { data: Buffer.from('10 EUR'), attributes })).toBe('processed');
  expect(await order('2', { data: Buffer.from('12 EUR'), attributes })).toBe('conflict');
  await system.time.advance(day);
  for (const data of ['a', 'b'].slice(0, later)) {
    await event(data);
    await system.time.advance(1);
  }
  const publisher = recordingPublisher();
  expect(await ask('accept-new', { store, system, publisher })).toEqual({
    accepted: 1,
    kept: 0,
    left: 0,
  });
  const [sent] = publisher.published;
  if (sent)
    expect(await order('3', { ...sent.message, data: Buffer.from(sent.message.data) })).toBe(
      'processed',
    );
  expect([applied[0], applied.slice(later + 1)]).toEqual(['10 EUR', ['12 EUR']]);
});

test('a delayed event is ordered by its release time, so it is not too old', async () => {
  const { event, applied, system } = setUp();
  await event('a');
  await event('b');
  const published = new Date(system.clock.nowMs() - 30 * day).toISOString();
  await system.time.advance(1);
  const attributes = {
    'ptk-key': 'reminder',
    'ptk-origin-time': published,
    'ptk-delay-count': '1',
  };
  expect([await event('reminder', { attributes }), applied]).toEqual([
    'processed',
    ['a', 'b', 'reminder'],
  ]);
});
