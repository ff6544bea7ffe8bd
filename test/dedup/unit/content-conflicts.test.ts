import { describe, expect, test } from 'vitest';
import { fingerprintOf, type Message } from '../../../src/shared/core/message.ts';
import type { KeyRules } from '../../../src/shared/dedup/identity.ts';
import { readingOfSettings } from '../../../src/shared/dedup/keys/keys.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { context, counting, dedupWorkers } from '../../support/setups/memory-dedup-workers.ts';
import { gate } from '../../support/time/manual-system.ts';

/** Creates a message with the key `k`. Each call stands for a separate publish. */
const published = (data: string, attributes: Message['attributes'] = {}, messageId = '1') =>
  testMessage({ messageId, data, attributes: { 'ptk-key': 'k', order: '7', ...attributes } });

/**
 * Handles `first`, and then `second`, which has the same key. Returns the reason of the second
 * result, such as `duplicate`.
 */
async function secondAfter(
  first: Message,
  second: Message,
  reading: KeyRules = {},
  readingBefore = reading,
): Promise<string> {
  const { worker } = dedupWorkers();
  await worker(readingBefore)(counting())(first, context());
  const handler = counting();
  const { reason } = await worker(reading)(handler)(second, context());
  expect(handler.runs).toBe(0);
  return reason;
}

/** The content fingerprint that an earlier version used. */
const earlier: KeyRules = { fingerprintOf };

describe('a second message under a finished key', () => {
  test.each<[string, Message['attributes'], Message['attributes']]>([
    [
      'new trace ids',
      { 'x-b3-traceid': 'a', 'sentry-trace': 'b' },
      { 'x-b3-traceid': 'c', 'sentry-trace': 'd' },
    ],
    [
      'the other notification configuration of a bucket',
      { notificationConfig: 'n/1' },
      { notificationConfig: 'n/2' },
    ],
    ['a publisher that begins to add an attribute', {}, { version: '2' }],
  ])('is a duplicate if only its attributes differ: %s', async (_, one, other) => {
    expect(
      await secondAfter(published('{"paid":10}', one), published('{"paid":10}', other, '2')),
    ).toBe('duplicate');
  });

  test('with other data is a conflict', async () => {
    expect(await secondAfter(published('{"paid":10}'), published('{"paid":12}', {}, '2'))).toBe(
      'conflict',
    );
  });

  test('waits for the running first message, and is acked as a duplicate', async () => {
    const { worker } = dedupWorkers();
    const hold = gate();
    const handler = counting();
    const deliver = worker()(async () => {
      await hold.opened;
      return handler();
    });
    const both = [published('x', { trace: 'a' }), published('x', { trace: 'b' }, '2')].map(
      (message) => deliver(message, context()),
    );
    hold.open();
    expect((await Promise.all(both)).map(({ reason }) => reason)).toEqual([
      'processed',
      'duplicate',
    ]);
    expect(handler.runs).toBe(1);
  });
});

describe('DEDUP_FINGERPRINT', () => {
  const reading = (DEDUP_FINGERPRINT: string, DEDUP_KEY = '') =>
    readingOfSettings({ DEDUP_KEY, DEDUP_FINGERPRINT });
  const order = (attempt: number, amount = 10) =>
    `{"id":7,"amount":${amount},"attempt":${attempt}}`;

  test.each<[string, Message, Message, string]>([
    ['data', published('x', { a: '1' }), published('x', { a: '2' }), 'duplicate'],
    ['data', published('x'), published('y'), 'conflict'],
    ['data', published('{"a":1}'), published('{"a": 1}'), 'conflict'],
    ['message', published('x', { a: '1' }), published('x', { a: '2' }), 'conflict'],
    ['message', published('x', { a: '1' }), published('x', { a: '1' }), 'duplicate'],
    [
      'payload:$.id;$.amount',
      published(order(1)),
      published(order(2), { trace: 'b' }),
      'duplicate',
    ],
    ['payload:$.id;$.amount', published(order(1)), published(order(1, 12)), 'conflict'],
    ['payload: $.id ; $.amount', published(order(1)), published(order(2)), 'duplicate'],
    ['none', published(order(1)), published('anything else', { a: '2' }), 'duplicate'],
  ])('%s: %j followed by %j yields %s', async (setting, first, second, reason) => {
    expect(await secondAfter(first, { ...second, messageId: '2' }, reading(setting))).toBe(reason);
  });

  test.each(['payload', 'payload:$.a'])(
    'beside DEDUP_KEY=%s neither white space nor the order of members matters',
    async (key) => {
      const first = published('{"a":1,"b":{"c":2,"d":3}}');
      const second = published('{ "b": {"d":3, "c":2}, "a":1 }', {}, '2');
      for (const setting of ['data', 'message', 'payload:$.b'])
        expect(await secondAfter(first, second, reading(setting, key))).toBe('duplicate');
      const traced = published('{ "b": {"d":3, "c":2}, "a":1 }', { trace: 'b' }, '2');
      expect(await secondAfter(first, traced, reading('data', key))).toBe('duplicate');
      expect(await secondAfter(first, traced, reading('message', key))).toBe('conflict');
    },
  );

  test.each([
    ['payload:', 'the JSONPath "" cannot be read'],
    ['payload:$.a;b', 'the JSONPath "b" cannot be read'],
    ['Data', 'it must be data, message, none or payload:PATH[;PATH…]'],
  ])('%s is rejected with a reason', (setting, reason) => {
    const message = expect.stringContaining(
      `DEDUP_FINGERPRINT is ${JSON.stringify(setting)}: ${reason}`,
    );
    expect(() => reading(setting)).toThrow(
      expect.objectContaining({ code: 'INVALID_SETTINGS', message }),
    );
  });

  test.each(['data', 'message', 'payload:$.id', 'none'])(
    '%s detects duplicates of messages handled by an earlier version',
    async (setting) => {
      const first = published(order(1), { colour: 'red' });
      expect(
        await secondAfter(first, { ...first, messageId: '2' }, reading(setting), earlier),
      ).toBe('duplicate');
      for (const key of ['payload', 'payload:$.id']) {
        const before = { ...reading('message', key) };
        const reordered = published('{ "attempt":1, "amount":10, "id":7 }', { colour: 'red' }, '2');
        expect(await secondAfter(first, reordered, reading(setting, key), before)).toBe(
          'duplicate',
        );
      }
    },
  );

  test.each(['payload:$.id', 'none'])(
    '%s detects duplicates of messages handled under the default, data',
    async (setting) => {
      const first = published(order(1), { colour: 'red' });
      expect(
        await secondAfter(
          first,
          published(order(1), { colour: 'blue' }, '2'),
          reading(setting),
          reading('data'),
        ),
      ).toBe('duplicate');
    },
  );

  test('records written under none still match after the setting changes', async () => {
    const first = published(order(1));
    expect(
      await secondAfter(first, { ...first, messageId: '2' }, reading('data'), reading('none')),
    ).toBe('duplicate');
  });
});

describe('a record of an earlier version', () => {
  test('distinguishes duplicates from conflicts', async () => {
    const first = published('x', { colour: 'red' });
    expect(await secondAfter(first, { ...first, messageId: '2' }, {}, earlier)).toBe('duplicate');
    expect(await secondAfter(first, published('y', { colour: 'red' }, '2'), {}, earlier)).toBe(
      'conflict',
    );
  });

  test('detects duplicates under a custom fingerprint', async () => {
    const first = published('x', { colour: 'red' });
    const own: KeyRules = { fingerprintOf: ({ data }) => `own ${Buffer.from(data)}` };
    expect(await secondAfter(first, { ...first, messageId: '2' }, own, earlier)).toBe('duplicate');
  });

  test('has the same fingerprint as today if the message has no user attributes', async () => {
    const { worker, record } = dedupWorkers();
    const message = testMessage({ data: 'x', attributes: { 'ptk-key': 'k', traceparent: 't' } });
    await worker()(counting())(message, context());
    expect(await record('k')).toMatchObject({ fingerprint: fingerprintOf(message) });
  });
});
