import { runInNewContext } from 'node:vm';
import { describe, expect, test } from 'vitest';
import { createPublisher } from '../../../src/low-level/publisher.ts';
import { stamped } from '../../../src/shared/core/publishing.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

/**
 * Converts a user's input to the message that would be published. It skips type checks, like a
 * caller in plain JavaScript.
 */
const published = (draft: object) => stamped(draft as never, manualSystem());
const textOf = (draft: object) => Buffer.from(published(draft).data).toString();
const malformed = (reason: string) =>
  expect.objectContaining({ code: 'MALFORMED_MESSAGE', message: expect.stringContaining(reason) });

const bytes = Uint8Array.of(9, 1, 0, 255, 7, 9);

describe('the body of a draft', () => {
  test.each(['order123', 'order 17', 'text', '', '{"id":17}', 'żółć 💶\u0000'])(
    'encodes the string %j as UTF-8, without base64 decoding',
    (text) => {
      expect(published({ data: text }).data).toEqual(Buffer.from(text));
    },
  );

  test.each<[string, unknown, number[]]>([
    ['a Buffer', Buffer.from(bytes.buffer, 1, 4), [1, 0, 255, 7]],
    ['a part of an array', bytes.subarray(1, 5), [1, 0, 255, 7]],
    ['an array of wider numbers', new Uint16Array(bytes.buffer, 2, 2), [0, 255, 7, 9]],
    ['an array of floats', Float64Array.of(1), [0, 0, 0, 0, 0, 0, 240, 63]],
    ['a DataView', new DataView(bytes.buffer, 1, 2), [1, 0]],
    ['an ArrayBuffer', bytes.buffer, [9, 1, 0, 255, 7, 9]],
    ['a SharedArrayBuffer', new SharedArrayBuffer(2), [0, 0]],
    [
      'an ArrayBuffer of another realm, as tests in a sandbox have',
      runInNewContext('Uint8Array.of(1, 2).buffer'),
      [1, 2],
    ],
    ['no bytes', new Uint8Array(), []],
  ])('contains exactly the bytes of %s', (_, data, expected) => {
    expect([...published({ data }).data]).toEqual(expected);
  });

  test.each<[unknown, string]>([
    [{ id: 17, discount: undefined }, '{"id":17}'],
    [[1, 'a', null, true], '[1,"a",null,true]'],
    ['order-17', '"order-17"'],
    [null, 'null'],
    [0, '0'],
    [false, 'false'],
    [
      { at: new Date(0), to: new URL('https://shop.example/') },
      '{"at":"1970-01-01T00:00:00.000Z","to":"https://shop.example/"}',
    ],
    [Object.assign(Object.create(null), { a: 1 }), '{"a":1}'],
    [runInNewContext('({ a: [{}] })'), '{"a":[{}]}'],
  ])('is the serialized json field: %j', (json, text) => {
    expect(textOf({ json })).toBe(text);
  });

  test.each<[string, unknown, string]>([
    ['nothing', undefined, 'undefined'],
    ['null', null, 'null'],
    ['an object', { secret: 17 }, 'Object'],
    ['a JSON-serialized Buffer', JSON.parse(JSON.stringify(Buffer.from('x'))), 'Object'],
    ['a list', ['secret'], 'Array'],
    ['a number', 17, 'number'],
    ['a boolean', true, 'boolean'],
    ['a bigint', 17n, 'bigint'],
    ['a function', () => 'secret', 'function'],
    ['a promise', Promise.resolve('secret'), 'Promise'],
  ])('is rejected if data is %s, naming the type but not the content', (_, data, type) => {
    const refusal = malformed(
      `data is of type ${type}; it must be bytes or a string; use json for other values`,
    );
    expect(() => published({ data })).toThrow(refusal);
    expect(() => published({ data })).not.toThrow(/secret|17/);
  });

  test('is rejected unless exactly one of data and json is set', () => {
    expect(() => published({ data: 'a', json: 'a' })).toThrow(
      malformed('data and json are both set'),
    );
    expect(() => published({ key: 'k' })).toThrow(malformed('data is of type undefined'));
    expect(() => published({ json: undefined })).toThrow(malformed('data is of type undefined'));
  });

  test('is rejected if it contains a lone surrogate', () => {
    expect(() => published({ data: 'a\ud83d' })).toThrow(malformed('data holds a lone surrogate'));
  });

  test('is rejected if its buffer is detached', () => {
    const data = Uint8Array.of(1, 2);
    structuredClone(data.buffer, { transfer: [data.buffer] });
    expect(() => published({ data })).toThrow(malformed('data is in a detached buffer'));
  });

  const circular: { self?: unknown } = {};
  circular.self = { circular };
  test.each<[string, unknown, string]>([
    ['a function', () => 1, 'a value of type function'],
    ['NaN', { secret: Number.NaN }, 'a number that is not finite'],
    ['a gap in a list', ['secret', undefined], 'a list with undefined in it'],
    ['a Map', { secret: new Map([['a', 1]]) }, 'a value of type Map'],
    ['a promise', { secret: Promise.resolve(17) }, 'a value of type Promise'],
    ['an error', new Error('secret'), 'a value of type Error'],
    ['bytes', { secret: Buffer.from('x') }, 'a value of type Uint8Array'],
    ['an invalid Date', { secret: new Date(Number.NaN) }, 'an invalid Date'],
    ['itself', circular, 'it has a circular reference'],
  ])('is rejected if json contains %s', (_, json, reason) => {
    expect(() => published({ json })).toThrow(malformed(reason));
    expect(() => published({ json })).not.toThrow(/secret|17/);
  });

  test('is copied at publish, so later changes to the buffer have no effect', async () => {
    const publisher = recordingPublisher();
    const data = Buffer.from('order-17');
    const attributes = { colour: 'red' };
    const publishing = createPublisher({ publisher, topic: 't', system: manualSystem() })({
      data,
      attributes,
    });
    data.fill(0);
    attributes.colour = 'blue';
    await publishing;
    expect(publisher.published[0]?.message).toMatchObject({
      data: Buffer.from('order-17'),
      attributes: { colour: 'red' },
    });
  });
});

describe('a draft', () => {
  test.each([null, undefined, 1, true, { a: 1 }, ['a']])(
    'is rejected if an attribute is the non-string %j',
    (value) => {
      expect(() => published({ data: 'x', attributes: { colour: 'red', total: value } })).toThrow(
        malformed('attributes.total is of type'),
      );
    },
  );

  test.each([['a=1'], 'a=1', 1, new Map([['a', '1']])])(
    'is rejected if attributes is %j',
    (attributes) => {
      expect(() => published({ data: 'x', attributes })).toThrow(
        malformed('attributes is of type'),
      );
    },
  );

  test.each([{ a: '\ud83d' }, { '\ud83d': 'a' }])(
    'is rejected if an attribute has a lone surrogate: %j',
    (attributes) => {
      expect(() => published({ data: 'x', attributes })).toThrow(malformed('a lone surrogate'));
    },
  );

  test.each<[string, unknown, string]>([
    ['key', 17, 'key is of type number; it must be a string'],
    ['key', null, 'key is of type null; it must be a string'],
    ['orderingKey', 17, 'orderingKey is of type number; it must be a string'],
    ['orderingKey', 0, 'orderingKey is of type number; it must be a string'],
    ['orderingKey', { a: 1 }, 'orderingKey is of type Object; it must be a string'],
    ['orderingKey', 'a\ud83d', 'orderingKey holds a lone surrogate'],
    ['delayMs', null, 'delayMs is of type null; it must be a number'],
    ['delayMs', 17n, 'delayMs is of type bigint; it must be a number'],
    ['delayMs', true, 'delayMs is of type boolean; it must be a number'],
    ['delayMs', '', 'delayMs is of type string; it must be a number'],
  ])('is rejected if %s is %s', (field, value, reason) => {
    expect(() => published({ data: 'x', [field]: value })).toThrow(malformed(reason));
  });

  test('may have null attributes, a null orderingKey and a numeric string as delayMs', () => {
    const { attributes, ...rest } = published({
      data: '',
      key: 'k',
      attributes: null,
      orderingKey: null,
      delayMs: '60000',
    });
    expect([attributes, Object.keys(rest)]).toEqual([
      {
        'ptk-key': 'k',
        'ptk-deliver-at': '2026-01-01T00:01:00.000Z',
        'ptk-delay-from': '2026-01-01T00:00:00.000Z',
      },
      ['data'],
    ]);
  });
});
