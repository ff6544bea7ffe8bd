import { describe, expect, test } from 'vitest';
import { checkPublish } from '../../../../src/emulator/pubsub/messages.ts';
import { deadLetterTopic } from '../../../../src/low-level/dead-letter-topic.ts';
import { createDedup } from '../../../../src/low-level/dedup.ts';
import { rejectedDeadLetters } from '../../../../src/shared/backends/transports/dead-letters.ts';
import { ToolkitError } from '../../../../src/shared/core/errors.ts';
import {
  dataFingerprintOf,
  hash,
  type Message,
  type OutgoingMessage,
} from '../../../../src/shared/core/message.ts';
import type { DedupRecord } from '../../../../src/shared/dedup/decide.ts';
import type { Evidence } from '../../../../src/shared/dedup/verdicts.ts';
import { silentLog, testMessage } from '../../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../../src/testing/memory.ts';
import { manualSystem } from '../../../support/time/manual-system.ts';

const why = { kind: 'deadLetter', reason: 'malformed', detail: 'ptk-seq is "1e3"' } as const;

/** A fake dead-letter topic that enforces Pub/Sub's limits and records the published messages. */
function setUp(isRefused: (message: OutgoingMessage) => boolean = () => false) {
  const published: OutgoingMessage[] = [];
  const publisher = {
    publish: async (_topic: string, messages: readonly OutgoingMessage[]) => {
      checkPublish(
        messages.map((message) => ({
          orderingKey: '',
          ...message,
          data: Buffer.from(message.data),
        })),
      );
      if (messages.some(isRefused)) throw new ToolkitError('REFUSED', 'no');
      published.push(...messages);
      return messages.map(() => '1');
    },
  };
  return { published, letters: deadLetterTopic(publisher, 'dead') };
}

describe('a dead letter on a topic', () => {
  test.each([94, 95, 100])(
    'with %i attributes stays within the limit of 100, and keeps its reason',
    async (count) => {
      const { published, letters } = setUp();
      const attributes = Object.fromEntries(
        Array.from({ length: count }, (_, index) => [`own-${index}`, 'x']),
      );
      await letters.publish(testMessage({ attributes }), why);
      expect(Object.keys(published[0]?.attributes ?? {})).toHaveLength(100);
      expect(published[0]?.attributes).toMatchObject({
        'own-0': 'x',
        'own-93': 'x',
        'ptk-dead-reason': 'malformed',
      });
    },
  );

  test.each([
    [94, 'ptk-seq is "1e3"'],
    [95, 'cut, as the letter has no room for them: attributes; ptk-seq is "1e3"'],
  ])('with %i attributes reports whether any were dropped', async (count, detail) => {
    const { published, letters } = setUp();
    const attributes = Object.fromEntries(
      Array.from({ length: count }, (_, index) => [`own-${index}`, 'x']),
    );
    await letters.publish(testMessage({ attributes }), why);
    expect(published[0]?.attributes['ptk-dead-detail']).toBe(detail);
  });

  test('is the original message plus its reason and source', async () => {
    const { published, letters } = setUp();
    const data = Buffer.from([0x00, 0xff]);
    await letters.publish(
      testMessage({
        messageId: '5',
        data,
        attributes: { 'ptk-key': 'k', a: '1' },
        orderingKey: 'o',
      }),
      why,
    );
    expect(published).toEqual([
      {
        data,
        attributes: {
          'ptk-key': 'k',
          a: '1',
          'ptk-origin-id': '5',
          'ptk-origin-time': '2026-01-01T00:00:00.000Z',
          'ptk-dead-reason': 'malformed',
          'ptk-dead-detail': 'ptk-seq is "1e3"',
          'ptk-dead-source': 'projects/test/subscriptions/test',
        },
        orderingKey: 'o',
      },
    ]);
  });

  test.each([
    [93, '4'],
    [94, undefined],
  ])(
    'with %i attributes includes the delivery attempts only if there is room: %s',
    async (count, attempts) => {
      const { published, letters } = setUp();
      const attributes = Object.fromEntries(
        Array.from({ length: count }, (_, index) => [`own-${index}`, 'x']),
      );
      await letters.publish(testMessage({ attributes, deliveryAttempt: 4 }), why);
      expect(published[0]?.attributes).toMatchObject(attributes);
      expect(published[0]?.attributes['ptk-dead-attempts']).toBe(attempts);
    },
  );

  test('overwrites an earlier dead-letter reason', async () => {
    const { published, letters } = setUp();
    await letters.publish(testMessage({ attributes: { 'ptk-dead-reason': 'conflict' } }), why);
    expect(published[0]?.attributes['ptk-dead-reason']).toBe('malformed');
  });

  test('is published even if its key is invalid', async () => {
    const { published, letters } = setUp();
    await letters.publish(testMessage({ attributes: { 'ptk-key': '' } }), why);
    await letters.publish(testMessage({ messageId: '' }), why);
    expect(published.map(({ attributes }) => attributes['ptk-key'])).toEqual(['', 'none']);
  });

  test.each([
    ['a', 1_024, 1_024],
    ['a', 1_025, 1_024],
    ['é', 512, 512],
    ['é', 513, 512],
    ['€', 341, 341],
    ['€', 342, 341],
    ['😀', 256, 256],
    ['😀', 257, 256],
  ])('truncates a detail and source of %j × %i to %i characters', async (char, count, kept) => {
    const { published, letters } = setUp();
    await letters.publish(testMessage({ subscription: char.repeat(count) }), {
      ...why,
      detail: char.repeat(count),
    });
    const { 'ptk-dead-detail': detail, 'ptk-dead-source': source } = published[0]?.attributes ?? {};
    expect([detail, source]).toEqual([char.repeat(kept), char.repeat(kept)]);
  });

  test.each([1, 2, 3])(
    'never cuts through a character that begins %i bytes before the end',
    async (bytes) => {
      const { published, letters } = setUp();
      const whole = 'a'.repeat(1_024 - bytes);
      await letters.publish(testMessage(), { ...why, detail: `${whole}😀` });
      expect(published[0]?.attributes['ptk-dead-detail']).toBe(whole);
    },
  );

  test.each(['c'.repeat(256), '\u0001'.repeat(85), 'é'.repeat(42)])(
    'of a conflict keeps its complete detail, for the consumer %j',
    async (consumer) => {
      const { published, letters } = setUp();
      const system = manualSystem();
      const store = memoryRecordStore<DedupRecord>(system.clock);
      const deliver = createDedup({ consumer, store, system, log: silentLog })(async () => {});
      const context = { signal: new AbortController().signal };
      const copy = (data: string) =>
        testMessage({ data, attributes: { 'ptk-key': 'k', own: 'secret-attribute' } });
      await deliver(copy('first'), context);
      const verdict = await deliver(copy('secret-payload'), context);
      if (verdict.kind !== 'deadLetter') throw new Error(`the verdict is ${verdict.kind}`);
      await letters.publish(copy('secret-payload'), verdict);
      const attributes = published[0]?.attributes ?? {};
      const found: Evidence = JSON.parse(attributes['ptk-dead-detail'] ?? '');
      expect(found).toEqual({
        consumer,
        keyHash: hash('k'),
        fingerprint: dataFingerprintOf(copy('secret-payload')),
        stored: dataFingerprintOf(copy('first')),
        firstSeenAt: new Date(system.clock.nowMs()).toISOString(),
      });
      const ours = Object.entries(attributes).filter(([name]) => name.startsWith('ptk-'));
      expect(JSON.stringify(ours)).not.toContain('secret');
    },
  );

  const source = 'projects/test/subscriptions/test';
  const [reason, key, from] = [
    { 'ptk-dead-reason': 'malformed' },
    { 'ptk-key': `${source}/1` },
    { 'ptk-dead-source': source },
  ];
  const [id, time] = [{ 'ptk-origin-id': '1' }, { 'ptk-origin-time': '2026-01-01T00:00:00.000Z' }];
  const detail = { 'ptk-dead-detail': 'ptk-seq is "1e3"' };
  test.each<[number, string, Record<string, string>]>([
    [9_999_803, '', { ...reason, ...key, ...from, ...id, ...time, ...detail }],
    [9_999_804, '', { ...reason, ...key, ...from, ...id, ...time }],
    [9_999_803, 'o', { ...reason, ...key, ...from, ...id, ...time }],
    [9_999_834, '', { ...reason, ...key, ...from, ...id, ...time }],
    [9_999_835, '', { ...reason, ...key, ...from, ...id, ...detail }],
    [9_999_934, '', { ...reason, ...key }],
    [9_999_935, '', { ...reason, ...id }],
    [9_999_999, '', {}],
  ])(
    'with %i bytes and the ordering key "%s" keeps its data and stays within 10 MB',
    async (bytes, orderingKey, fits) => {
      const { published, letters } = setUp();
      const data = Buffer.alloc(bytes);
      await letters.publish(testMessage({ data, attributes: { a: '' }, orderingKey }), why);
      expect(published).toHaveLength(1);
      expect(published[0]?.data).toBe(data);
      expect(published[0]?.attributes).toEqual({ a: '', ...fits });
    },
  );

  const names = (count: number, prefix: string) =>
    Object.fromEntries(Array.from({ length: count }, (_, index) => [prefix + index, 'x']));
  test.each<[string, Partial<Message>, string, Partial<OutgoingMessage>]>([
    [
      'a name of 257 bytes',
      { attributes: { ['é'.repeat(129)]: 'x' } },
      'attribute names',
      { attributes: { ['é'.repeat(128)]: 'x' } },
    ],
    [
      'an empty name',
      { attributes: { '': 'x', a: 'b' } },
      'attribute names',
      { attributes: { a: 'b' } },
    ],
    [
      'a value of 1,025 bytes',
      { attributes: { a: 'x'.repeat(1_025) } },
      'attribute values',
      { attributes: { a: 'x'.repeat(1_024) } },
    ],
    [
      'a lone surrogate',
      { attributes: { 'a\ud800': 'x' } },
      'attribute names',
      { attributes: { 'a\ufffd': 'x' } },
    ],
    [
      '101 attributes',
      { attributes: names(101, 'a') },
      'attributes',
      { attributes: { a0: 'x', a93: 'x' } },
    ],
    [
      '101 ptk- attributes',
      { attributes: names(101, 'ptk-') },
      'attributes',
      { attributes: { 'ptk-100': 'x' } },
    ],
    [
      'an ordering key of 1,025 bytes',
      { orderingKey: 'o'.repeat(1_025) },
      'the ordering key',
      { orderingKey: 'o'.repeat(1_024) },
    ],
  ])(
    'with %s is truncated to Pub/Sub’s limits, and reports the truncation',
    async (_, message, cut, stored) => {
      const { published, letters } = setUp();
      await letters.publish(testMessage(message), why);
      const detail = `cut, as no topic takes it: ${cut}; ptk-seq is "1e3"`;
      expect(published).toMatchObject([
        { ...stored, attributes: { ...stored.attributes, 'ptk-dead-detail': detail } },
      ]);
    },
  );

  test('is republished without user attributes if the topic rejects it', async () => {
    const { published, letters } = setUp((message) => 'refused-a' in message.attributes);
    await letters.publish(
      testMessage({ attributes: { 'refused-a': 'x', 'ptk-key': 'k' }, orderingKey: 'o' }),
      why,
    );
    const detail = 'cut, as it was refused: own attributes, the ordering key; ptk-seq is "1e3"';
    expect(published).toMatchObject([
      { attributes: { 'ptk-key': 'k', 'ptk-dead-detail': detail } },
    ]);
    expect([published[0]?.orderingKey, published[0]?.attributes['refused-a']]).toEqual([
      undefined,
      undefined,
    ]);
  });

  test('fails if the publish fails', async () => {
    const letters = deadLetterTopic(
      { publish: () => Promise.reject(new Error('no topic')) },
      'dead',
    );
    await expect(letters.publish(testMessage(), why)).rejects.toThrow('no topic');
  });
});

test('without a topic a dead letter ends as an error in the log, without its payload', async () => {
  const logged: object[] = [];
  const log = { ...silentLog, error: (fields: object) => void logged.push(fields) };
  await rejectedDeadLetters(log).publish(testMessage({ messageId: '5', data: 'secret' }), why);
  expect(logged).toEqual([
    {
      messageId: '5',
      subscription: 'projects/test/subscriptions/test',
      reason: 'malformed',
      detail: 'ptk-seq is "1e3"',
    },
  ]);
});

test('a dead letter loses only the attributes whose names Pub/Sub reserves', async () => {
  const { published, letters } = setUp();
  const attributes = { googleUserId: '17', 'Google-Campaign': 'c', tenant: 't' };
  await letters.publish({ ...testMessage(), attributes }, why);
  const names = Object.keys(published[0]?.attributes ?? {});
  expect(names.filter((name) => !name.startsWith('ptk-'))).toEqual(['tenant']);
});
