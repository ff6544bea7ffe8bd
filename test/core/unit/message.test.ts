import { describe, expect, test } from 'vitest';
import { forwarded } from '../../../src/shared/core/forwarded-messages.ts';
import { dedupKeyOf, fingerprintOf, hash, traceIdOf } from '../../../src/shared/core/message.ts';
import { testMessage } from '../../../src/testing/doubles.ts';

const malformed = (reason: RegExp) =>
  expect.objectContaining({ code: 'MALFORMED_MESSAGE', message: expect.stringMatching(reason) });
const subscription = 'projects/p/subscriptions/s';
const events = { 'ce-source': '//pubsub/t', 'ce-id': '7' };

describe('dedupKeyOf', () => {
  test('prefers the key from keyOf', () => {
    expect(
      dedupKeyOf(testMessage({ attributes: { 'ptk-key': 'stamped', ...events } }), () => 'own'),
    ).toBe('own');
  });

  test('uses ptk-key if keyOf returns undefined', () => {
    expect(
      dedupKeyOf(testMessage({ attributes: { 'ptk-key': 'stamped', ...events } }), () => undefined),
    ).toBe('stamped');
  });

  test('takes source and id of a CloudEvent before the message id', () => {
    expect(dedupKeyOf(testMessage({ messageId: '9', attributes: events }))).toBe('//pubsub/t 7');
  });

  test.each([{ 'ce-source': '//pubsub/t' }, { 'ce-id': '7' }])(
    'uses the message id for the incomplete CloudEvent %o',
    (attributes) => {
      expect(dedupKeyOf(testMessage({ messageId: '9', subscription, attributes }))).toBe(
        'projects/p/subscriptions/s/9',
      );
    },
  );

  test('differs for the same message id on two subscriptions', () => {
    const other = dedupKeyOf(
      testMessage({ messageId: '9', subscription: 'projects/p/subscriptions/other' }),
    );
    expect(other).not.toBe(dedupKeyOf(testMessage({ messageId: '9', subscription })));
  });

  test.each(['', ' ', '\n'])(
    'refuses the empty ptk-key %j and does not fall back to the message id',
    (key) => {
      expect(() => dedupKeyOf(testMessage({ attributes: { 'ptk-key': key } }))).toThrow(
        malformed(/^ptk-key is empty$/),
      );
    },
  );

  test('refuses an empty key made by the user', () => {
    expect(() => dedupKeyOf(testMessage(), () => '')).toThrow(malformed(/keyOf is empty/));
  });

  test('rejects a key with a lone surrogate', () => {
    expect(() => dedupKeyOf(testMessage({ attributes: { 'ptk-key': 'a\ud83d' } }))).toThrow(
      malformed(/lone surrogate/),
    );
    expect(dedupKeyOf(testMessage({ attributes: { 'ptk-key': 'a\ud83d\ude00' } }))).toBe('a😀');
  });

  test('refuses a message without any id', () => {
    expect(() => dedupKeyOf(testMessage({ messageId: '' }))).toThrow(
      malformed(/messageId is empty/),
    );
  });
});

describe('fingerprintOf', () => {
  const plain = { data: Buffer.from('body'), attributes: { a: '1', b: '2' } };

  test('is the SHA-256 of the sorted attributes and the data', () => {
    expect(fingerprintOf(plain)).toBe(
      'fa77e2e8e93aa6fab13feaa97a8eb600547173e548c8cb1acc5b8cc9f259ce7a',
    );
  });

  test('does not depend on the order of attributes', () => {
    expect(fingerprintOf({ ...plain, attributes: { b: '2', a: '1' } })).toBe(fingerprintOf(plain));
  });

  test.each([
    'ptk-key',
    'ptk-seq',
    'ptk-origin-time',
    'CloudPubSubDeadLetterSourceDeliveryCount',
    'googclient_schemaname',
    'traceparent',
  ])('ignores %s, which may change when a message is republished', (name) => {
    expect(fingerprintOf({ ...plain, attributes: { ...plain.attributes, [name]: 'x' } })).toBe(
      fingerprintOf(plain),
    );
  });

  test.each<[string, Partial<typeof plain>]>([
    ['other data', { data: Buffer.from('bodx') }],
    ['another value', { attributes: { a: '1', b: '3' } }],
    ['one attribute less', { attributes: { a: '1' } as typeof plain.attributes }],
    ['swapped attribute values', { attributes: { a: '2', b: '1' } }],
  ])('differs for %s', (_, change) => {
    expect(fingerprintOf({ ...plain, ...change })).not.toBe(fingerprintOf(plain));
  });

  test.each(['xptk-key', 'traceparents', 'tracestate2'])(
    'includes the user attribute %s',
    (name) => {
      expect(
        fingerprintOf({ ...plain, attributes: { ...plain.attributes, [name]: 'x' } }),
      ).not.toBe(fingerprintOf(plain));
    },
  );
});

describe('forwarded', () => {
  const message = testMessage({
    messageId: '5',
    data: Buffer.from([0x00, 0xff]),
    attributes: { a: '1' },
    orderingKey: 'o',
  });

  test('stamps key and origin on the first hop, and keeps body, attributes and ordering key', () => {
    expect(forwarded(message, 'k')).toEqual({
      data: Buffer.from([0x00, 0xff]),
      attributes: {
        a: '1',
        'ptk-key': 'k',
        'ptk-origin-id': '5',
        'ptk-origin-time': '2026-01-01T00:00:00.000Z',
      },
      orderingKey: 'o',
    });
  });

  test('keeps the key and origin attributes of the first hop', () => {
    const stamps = {
      'ptk-key': 'first',
      'ptk-origin-id': '1',
      'ptk-origin-time': '2025-01-01T00:00:00.000Z',
    };
    expect(forwarded({ ...message, attributes: stamps }, 'second').attributes).toEqual(stamps);
  });

  test('lets added attributes override existing attributes', () => {
    expect(
      forwarded({ ...message, attributes: { a: '1' } }, 'k', { a: '2' }).attributes,
    ).toMatchObject({ a: '2' });
  });

  test('omits a missing publish time and an empty ordering key', () => {
    const outgoing = forwarded({ ...message, publishTimeMs: undefined, orderingKey: '' }, 'k');
    expect(outgoing).not.toHaveProperty('orderingKey');
    expect(outgoing.attributes).not.toHaveProperty('ptk-origin-time');
  });

  test('appends the replacement suffix of a key to the forwarded ptk-key', () => {
    const mark = '~0123456789abcdef';
    const keyOnward = (stamped: string, key: string) =>
      forwarded({ ...message, attributes: { 'ptk-key': stamped } }, key).attributes['ptk-key'];
    expect(keyOnward('order-17', `order-17${mark}`)).toBe(`order-17${mark}`);
    expect(keyOnward('order-17', `["7"]${mark}`)).toBe(`order-17${mark}`);
    expect(keyOnward(`order-17${mark}`, `order-17${mark}`)).toBe(`order-17${mark}`);
    expect(keyOnward('k'.repeat(1_020), `own${mark}`)).toBe(
      `sha256:${hash(`${'k'.repeat(1_020)}${mark}`)}`,
    );
  });

  test('drops the Pub/Sub client’s schema attributes, and keeps the trace context', () => {
    const parent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
    const schema = {
      googclient_schemaname: 's',
      googclient_schemarevisionid: '1',
      googclient_schemaencoding: 'JSON',
    };
    const attributes = { a: '1', ...schema, googclient_traceparent: parent };
    const outgoing = forwarded({ ...message, attributes }, 'k');
    expect(outgoing.attributes).toEqual({
      a: '1',
      traceparent: parent,
      'ptk-key': 'k',
      'ptk-origin-id': '5',
      'ptk-origin-time': '2026-01-01T00:00:00.000Z',
    });
    expect(traceIdOf({ ...message, ...outgoing })).toBe(traceIdOf({ ...message, attributes }));
    expect(
      forwarded({ ...message, attributes: { ...attributes, traceparent: 'own' } }, 'k').attributes,
    ).toMatchObject({
      traceparent: 'own',
    });
  });

  test('keeps googclient_ trace attributes that match traceparent, and converts tracestate', () => {
    const google = { googclient_traceparent: 'parent', googclient_tracestate: 'a=1' };
    const onward = (attributes: Record<string, string>) =>
      forwarded({ ...message, attributes }, 'k').attributes;
    expect(onward({ ...google, traceparent: 'parent' })).toMatchObject({
      ...google,
      traceparent: 'parent',
    });
    expect(onward(google)).toMatchObject({ traceparent: 'parent', tracestate: 'a=1' });
    expect(onward({ ...google, traceparent: 'other' })).not.toHaveProperty(
      'googclient_traceparent',
    );
  });
});

test('the trace id prefers googclient_traceparent to traceparent', () => {
  const parent = (digit: string) => `00-${digit.repeat(32)}-b7ad6b7169203331-01`;
  const attributes = { traceparent: parent('a'), googclient_traceparent: parent('b') };
  expect(traceIdOf(testMessage({ attributes }))).toBe('b'.repeat(32));
});
