import { describe, expect, test } from 'vitest';
import type { OutgoingMessage } from '../../../src/entry/index.ts';
import { targetOf } from '../../../src/shared/delay/attributes.ts';
import { type DelayParts, fullTopic, passOf } from '../../../src/shared/delay/on-message.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const context = { signal: new AbortController().signal };
const malformed = (text: string) =>
  expect.objectContaining({ code: 'MALFORMED_MESSAGE', message: text });

describe('the target of a message', () => {
  const targets = { finalTopic: 'final', targets: ['audit', 'projects/p/topics/billing'] };
  test.each([
    [undefined, 'final'],
    ['final', 'final'],
    ['audit', 'audit'],
    ['billing', 'projects/p/topics/billing'],
    ['projects/p/topics/billing', 'projects/p/topics/billing'],
  ])('%s is %s', (named, topic) => {
    expect(
      targetOf({ attributes: named === undefined ? {} : { 'ptk-target': named } }, targets),
    ).toBe(topic);
  });

  test.each([
    '',
    'other',
    'Audit',
    'audit ',
    'topics/billing',
    'projects/q/topics/billing',
    'projects/p/topics/audit',
  ])('%j is refused', (named) => {
    expect(() => targetOf({ attributes: { 'ptk-target': named } }, targets)).toThrow(
      malformed(
        `ptk-target is ${JSON.stringify(named)}; it must be one of final, audit, projects/p/topics/billing`,
      ),
    );
  });

  test('must be the final topic if no other target is allowed', () => {
    expect(() =>
      targetOf({ attributes: { 'ptk-target': 'audit' } }, { finalTopic: 'final' }),
    ).toThrow('it must be one of final');
  });

  test.each([
    ['final', 'projects/p/topics/final'],
    ['projects/q/topics/final', 'projects/q/topics/final'],
  ])('%s has the full name %s', (topic, full) => {
    expect(fullTopic(topic, 'projects/p/subscriptions/s')).toBe(full);
  });
});

describe('a message with a target', () => {
  const setUp = () => setUpDelay({ options: { holdMs: 250 }, targets: ['audit'] });

  test('reaches each of two targets, even with the same key and delay', async () => {
    const { topics, task, delay, release } = setUp();
    for (const [messageId, target] of [
      ['1', 'audit'],
      ['2', 'final'],
    ] as const)
      await delay(
        testMessage({
          messageId,
          attributes: { 'ptk-key': 'k', 'ptk-target': target, 'ptk-delay-ms': '60000' },
        }),
        context,
      );
    while (task(0)) await release(task(0));
    expect(topics.map(([topic]) => topic)).toEqual(['audit', 'final']);
  });

  test.each([
    ['audit', '1h', 'audit'],
    ['other', '5000', 'final'],
  ])(
    '%s leaves a tombstone when dead-lettered, on the target only if allowed',
    async (target, delayMs, topic) => {
      const { topics, delay } = setUp();
      const number = { 'ptk-stream': 's', 'ptk-epoch': '100', 'ptk-seq': '5' };
      const attributes = {
        ...number,
        'ptk-key': 'k',
        'ptk-target': target,
        'ptk-delay-ms': delayMs,
      };
      expect(await delay(testMessage({ attributes }), context)).toMatchObject({
        kind: 'deadLetter',
        reason: 'malformed',
      });
      expect(topics.map(([name, message]) => [name, message.attributes['ptk-seq']])).toEqual([
        [topic, '5'],
      ]);
    },
  );

  test('reaches the target with no, a short or a long delay, and loses ptk-target', async () => {
    const { topics, task, delay, release, system } = setUp();
    await delay(testMessage({ messageId: '1', attributes: { 'ptk-target': 'audit' } }), context);
    const held = delay(
      testMessage({ messageId: '2', attributes: { 'ptk-target': 'audit', 'ptk-delay-ms': '250' } }),
      context,
    );
    await system.time.advance(250);
    await held;
    await delay(
      testMessage({ messageId: '3', attributes: { 'ptk-target': 'audit', 'ptk-delay-ms': '251' } }),
      context,
    );
    await release(task(0));
    expect(
      topics.map(([topic, { attributes }]) => [
        topic,
        attributes['ptk-origin-id'],
        attributes['ptk-target'],
      ]),
    ).toEqual([
      ['audit', '1', undefined],
      ['audit', '2', undefined],
      ['audit', '3', undefined],
    ]);
  });

  test('that is not allowed is dead-lettered, and published nowhere', async () => {
    const { topics, tasks, delay } = setUp();
    const detail = 'ptk-target is "other"; it must be one of final, audit';
    const verdict = { kind: 'deadLetter', reason: 'malformed', detail };
    expect(
      await delay(
        testMessage({ attributes: { 'ptk-target': 'other', 'ptk-delay-ms': '5000' } }),
        context,
      ),
    ).toEqual(verdict);
    expect([topics.length, tasks.size]).toEqual([0, 0]);
  });

  test('that is not allowed gets one tombstone on the final topic', async () => {
    const { topics, delay } = setUp();
    const number = { 'ptk-key': 'k', 'ptk-stream': 's', 'ptk-epoch': '100', 'ptk-seq': '5' };
    const message = testMessage({
      attributes: { ...number, 'ptk-target': 'other', 'ptk-delay-ms': '5000', own: 'a' },
      data: 'x',
    });
    const verdicts = await Promise.all([delay(message, context), delay(message, context)]);
    expect(verdicts.map(({ reason }) => reason)).toEqual(['malformed', 'malformed']);
    const origin = { 'ptk-origin-id': '1', 'ptk-origin-time': '2026-01-01T00:00:00.000Z' };
    expect(topics).toEqual([
      [
        'final',
        {
          data: new Uint8Array(),
          attributes: { own: 'a', ...number, ...origin, 'ptk-tombstone': 'malformed' },
        },
      ],
    ]);
  });
});

test('a dead-lettered tombstone creates no further tombstone', async () => {
  const { topics, delay } = setUpDelay();
  const attributes = {
    'ptk-stream': 's',
    'ptk-epoch': '100',
    'ptk-seq': '5',
    'ptk-tombstone': 'cancelled',
    'ptk-target': 'other',
  };
  expect(await delay(testMessage({ attributes }), context)).toMatchObject({
    kind: 'deadLetter',
    reason: 'malformed',
  });
  expect(topics).toEqual([]);
});

/**
 * Simulates several topics, each with a delay function and a release service. Every message
 * published to these topics is delivered, and every task runs.
 */
async function runChainedTopics(
  functions: Record<string, Partial<DelayParts> & { finalTopic: string }>,
  attributes: Record<string, string> = {},
) {
  const worlds = new Map(
    Object.entries(functions).map(([topic, given]) => [
      topic,
      setUpDelay(given, { finalTopic: given.finalTopic }),
    ]),
  );
  const verdicts: string[] = [];
  const published: [topic: string, message: OutgoingMessage][] = [
    ['a', { attributes, data: Buffer.from('x') }],
  ];
  for (const [topic, message] of published) {
    const world = worlds.get(topic);
    if (!world) continue;
    const subscription = `projects/test/subscriptions/${topic}-delay`;
    const { reason } = await world.delay(
      testMessage({ ...message, messageId: String(published.length), subscription }),
      context,
    );
    verdicts.push(`${topic}: ${reason}`);
    while (world.task(0)) await world.release(world.task(0));
    published.push(...world.topics.splice(0));
    if (published.length > 100) throw new Error('it goes round for ever');
  }
  return {
    verdicts,
    published: published.slice(1).map(([topic]) => topic),
    attributes: published.at(-1)?.[1].attributes,
  };
}

const topicOf = async (subscription: string) =>
  `projects/test/topics/${/([^/]*)-delay$/.exec(subscription)?.[1]}`;
const times = <T>(count: number, ...items: T[]): T[] =>
  Array.from({ length: count }, () => items).flat();

describe('a topic that is its own target', () => {
  test('delays a message once, and does not republish it afterwards', async () => {
    expect(
      await runChainedTopics({ a: { finalTopic: 'a', topicOf } }, { 'ptk-delay-ms': '5000' }),
    ).toMatchObject({
      verdicts: ['a: scheduled', 'a: processed'],
      published: ['a'],
      attributes: { 'ptk-delay-count': '1' },
    });
  });

  test('does not republish a message without a due time', async () => {
    expect(await runChainedTopics({ a: { finalTopic: 'a', topicOf } })).toMatchObject({
      verdicts: ['a: processed'],
      published: [],
    });
  });

  test('applies the default delay once', async () => {
    const found = await runChainedTopics({
      a: { finalTopic: 'a', topicOf, options: { defaultMs: 5_000 } },
    });
    expect(found).toMatchObject({ verdicts: ['a: scheduled', 'a: processed'], published: ['a'] });
  });

  test('dead-letters a message after 16 passes if the source topic is unknown', async () => {
    const found = await runChainedTopics({ a: { finalTopic: 'a' } }, { 'ptk-delay-ms': '5000' });
    expect(found.verdicts).toEqual(['a: scheduled', ...times(15, 'a: processed'), 'a: loop']);
    expect(found.attributes).toMatchObject({ 'ptk-delay-count': '1', 'ptk-delay-passes': '16' });
  });

  test('applies the default delay at most 16 times if the source topic is unknown', async () => {
    const found = await runChainedTopics({ a: { finalTopic: 'a', options: { defaultMs: 5_000 } } });
    expect(found.verdicts).toEqual([
      ...times(16, 'a: scheduled'),
      ...times(15, 'a: processed'),
      'a: loop',
    ]);
  });
});

describe('two topics that are each other’s target', () => {
  const a = { finalTopic: 'b', topicOf };
  const b = { finalTopic: 'a', topicOf };

  test('dead-letter a message without a due time after 16 passes', async () => {
    const found = await runChainedTopics({ a, b });
    expect(found.verdicts).toEqual([...times(8, 'a: processed', 'b: processed'), 'a: loop']);
    expect(found.published).toEqual(times(8, 'b', 'a'));
  });

  test('publish no tombstone for a looping message', async () => {
    const found = await runChainedTopics(
      { a, b },
      { 'ptk-key': 'k', 'ptk-stream': 's', 'ptk-epoch': '100', 'ptk-seq': '5' },
    );
    expect(found.attributes).toMatchObject({ 'ptk-seq': '5' });
    expect(found.attributes).not.toHaveProperty('ptk-tombstone');
  });

  test('delay a message once, and dead-letter it after 15 more passes', async () => {
    const found = await runChainedTopics({ a, b }, { 'ptk-delay-ms': '5000' });
    expect(found.verdicts).toEqual([
      'a: scheduled',
      ...times(7, 'b: processed', 'a: processed'),
      'b: processed',
      'a: loop',
    ]);
  });

  test('apply the default delay 16 times in total', async () => {
    const options = { defaultMs: 5_000 };
    const found = await runChainedTopics({ a: { ...a, options }, b: { ...b, options } });
    expect(found.verdicts).toEqual([
      ...times(8, 'a: scheduled', 'b: scheduled'),
      ...times(7, 'a: processed', 'b: processed'),
      'a: processed',
      'b: loop',
    ]);
  });
});

describe('the loop counter ptk-delay-passes', () => {
  test.each([
    [undefined, 1],
    ['0', 1],
    ['1', 2],
    ['15', 16],
    ['16', undefined],
    ['999999999', undefined],
  ])('%s is followed by %s', (passes, pass) => {
    expect(passOf({ attributes: passes === undefined ? {} : { 'ptk-delay-passes': passes } })).toBe(
      pass,
    );
  });

  test.each(['', '-5', '1.5', '1e3', 'x', 'NaN', '-Infinity', '1000000000'])(
    '%j is rejected',
    (passes) => {
      expect(() => passOf({ attributes: { 'ptk-delay-passes': passes } })).toThrow(
        malformed('ptk-delay-passes must be an integer from 0 to 999999999'),
      );
    },
  );
});

test('two senders of one derived key each get their message delayed', async () => {
  const { topics, task, delay, release } = setUpDelay({});
  for (const sender of ['billing', 'stock'])
    await delay(
      testMessage({
        messageId: sender,
        attributes: { 'ptk-key': 'k>0', 'ptk-sender': sender, 'ptk-delay-ms': '60000' },
      }),
      context,
    );
  while (task(0)) await release(task(0));
  expect(topics.map(([, { attributes }]) => attributes['ptk-sender'])).toEqual([
    'billing',
    'stock',
  ]);
});
