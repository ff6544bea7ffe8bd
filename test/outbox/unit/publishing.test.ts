import { describe, expect, test } from 'vitest';
import { createPublisher } from '../../../src/low-level/publisher.ts';
import { dueOf } from '../../../src/shared/core/due.ts';
import type { OutgoingMessage } from '../../../src/shared/core/message.ts';
import { type Draft, stamped } from '../../../src/shared/core/publishing.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const data = Buffer.from('x');
const malformed = (reason: RegExp) =>
  expect.objectContaining({ code: 'MALFORMED_MESSAGE', message: expect.stringMatching(reason) });

/**
 * The attributes with which this message would be published at the start of 2026, when the test's
 * clock starts.
 */
const attributesOf = (draft: Omit<Draft, 'data'>) =>
  stamped({ data, ...draft }, manualSystem()).attributes;

describe('stamped', () => {
  test('generates a unique key for each draft without a key', () => {
    const system = manualSystem();
    expect(stamped({ data }, system)).toEqual({ data, attributes: { 'ptk-key': 'id-1' } });
    expect(stamped({ data }, system).attributes).toEqual({ 'ptk-key': 'id-2' });
  });

  test('prefers the key field to the ptk-key attribute', () => {
    expect(attributesOf({ key: 'own', attributes: { 'ptk-key': 'other', a: '1' } })).toEqual({
      'ptk-key': 'own',
      a: '1',
    });
    expect(attributesOf({ attributes: { 'ptk-key': 'other' } })).toEqual({ 'ptk-key': 'other' });
  });

  test.each(['', '  ', 'a\ud83d'])('refuses the key %j', (key) => {
    expect(() => attributesOf({ key })).toThrow(
      malformed(/key of the message is empty or not a well-formed string/),
    );
  });

  test('converts a delay to a timestamp, so that a retry is not due later', () => {
    const counted = {
      'ptk-key': 'k',
      'ptk-deliver-at': '2026-01-01T00:01:00.500Z',
      'ptk-delay-from': '2026-01-01T00:00:00.000Z',
    };
    expect(attributesOf({ key: 'k', delayMs: 60_500 })).toEqual(counted);
    expect(attributesOf({ key: 'k', attributes: { 'ptk-delay-ms': '60500' } })).toEqual(counted);
    expect(attributesOf({ key: 'k', attributes: { 'ptk-deliver-at': 'PT60.5S' } })).toEqual(
      counted,
    );
  });

  test.each([-600_000, -1, 0, 90_000])(
    'counts a delay from the publish time despite a clock skew of %i ms',
    (wrongMs) => {
      const system = manualSystem();
      const publishTimeMs = system.clock.nowMs();
      const clock = { ...system.clock, nowMs: () => publishTimeMs + wrongMs };
      const { attributes } = stamped({ data, delayMs: 60_000 }, { ...system, clock });
      expect(dueOf({ attributes, publishTimeMs })?.dueAtMs).toBe(publishTimeMs + 60_000);
    },
  );

  test('rounds up, so that nothing is early', () => {
    expect(attributesOf({ key: 'k', delayMs: 0.2 })).toMatchObject({
      'ptk-deliver-at': '2026-01-01T00:00:00.001Z',
    });
    expect(attributesOf({ key: 'k', deliverAtMs: 1_767_225_600_000.2 })).toMatchObject({
      'ptk-deliver-at': '2026-01-01T00:00:00.001Z',
    });
  });

  test('writes a given instant as it is', () => {
    expect(attributesOf({ key: 'k', deliverAtMs: 1_767_225_600_000 })).toMatchObject({
      'ptk-deliver-at': '2026-01-01T00:00:00.000Z',
    });
  });

  test.each<[string, Omit<Draft, 'data'>, RegExp]>([
    ['a delay below 0', { delayMs: -1 }, /ptk-delay-ms is "-1"/],
    ['a delay that is no number', { delayMs: Number.NaN }, /ptk-delay-ms is "NaN"/],
    [
      'a deliverAtMs of NaN',
      { deliverAtMs: Number.NaN },
      /^deliverAtMs is "NaN", which is not a valid time$/,
    ],
    ['an instant after the year 9999', { deliverAtMs: 253_402_300_800_000 }, /after the year 9999/],
    [
      'an instant in seconds',
      { deliverAtMs: 1_798_761_600 },
      /^deliverAtMs is 1798761600; .* most likely in seconds$/,
    ],
    [
      'an instant and a delay',
      { deliverAtMs: 1_767_225_600_000, delayMs: 1 },
      /^deliverAtMs and delayMs are both set$/,
    ],
    [
      'a due time that is no date',
      { attributes: { 'ptk-deliver-at': 'tomorrow' } },
      /ptk-deliver-at is "tomorrow"/,
    ],
    [
      'two due times',
      { delayMs: 1, attributes: { 'ptk-deliver-at': '2027-01-01T00:00:00Z' } },
      /both set/,
    ],
  ])('refuses %s', (_, draft, reason) => {
    expect(() => attributesOf(draft)).toThrow(malformed(reason));
  });

  test('allows at most 85 user attributes', () => {
    const many = (count: number) =>
      Object.fromEntries(Array.from({ length: count }, (_, index) => [`a${index}`, '']));
    expect(Object.keys(attributesOf({ attributes: many(85) }))).toHaveLength(86);
    expect(() => attributesOf({ attributes: many(86) })).toThrow(
      malformed(/86 attributes; at most 85/),
    );
  });

  test('keeps an ordering key, and omits an empty ordering key', () => {
    const system = manualSystem();
    expect(stamped({ data, orderingKey: 'o' }, system).orderingKey).toBe('o');
    expect(stamped({ data, orderingKey: '' }, system)).not.toHaveProperty('orderingKey');
  });
});

test('a publisher returns the message id and the key to use for a retry', async () => {
  const published: [string, readonly OutgoingMessage[]][] = [];
  const publish = createPublisher({
    publisher: {
      publish: async (topic, messages) => {
        published.push([topic, messages]);
        return ['77'];
      },
    },
    topic: 'orders',
    system: manualSystem(),
  });
  expect(await publish({ data })).toEqual({ messageId: '77', key: 'id-1' });
  expect(published).toEqual([['orders', [{ data, attributes: { 'ptk-key': 'id-1' } }]]]);
});

test.each<[string, number, Pick<Draft, 'deliverAtMs' | 'delayMs'>]>([
  ['a fixed due time', 1, { deliverAtMs: 1_767_225_660_000 }],
  ['a relative delay', 2, { delayMs: 60_000 }],
])('retrying a publish with %s under the same key creates %i tasks', async (_, tasks, due) => {
  const world = setUpDelay();
  const publish = createPublisher({
    publisher: world.parts.publisher,
    topic: 'reminders',
    system: world.system,
  });
  world.failure.answer = new Error('the answer was lost');
  await expect(publish({ data, key: 'reminder-4', ...due })).rejects.toThrow('the answer was lost');
  world.failure.answer = undefined;
  await world.system.time.advance(200);
  await publish({ data, key: 'reminder-4', ...due });
  for (const [index, [, { attributes }]] of [...world.topics.entries()])
    await world.delay(testMessage({ messageId: `${index}`, attributes }), {
      signal: new AbortController().signal,
    });
  expect(world.tasks.size).toBe(tasks);
});
