import { describe, expect, test } from 'vitest';
import { ack } from '../../../src/shared/core/delivery.ts';
import { errorCodeOf, textOf } from '../../../src/shared/core/errors.ts';
import { fingerprintOf, hash } from '../../../src/shared/core/message.ts';
import { payloadFingerprint, payloadKey } from '../../../src/shared/dedup/keys/keys.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { context, counting, dedupWorkers } from '../../support/setups/memory-dedup-workers.ts';

const keyOf = (data: string | Uint8Array, ...paths: string[]) =>
  payloadKey(...paths)(testMessage({ data }));
/** The key that is derived without a JSON path: the digest of the canonical payload. */
const wholePayloadKey = (canonical: string) => `sha256:${hash(canonical)}`;
const error = (code: string, message: string) => expect.objectContaining({ code, message });

describe('payloadKey', () => {
  test('without a path is the digest of the payload in canonical form', () => {
    expect(keyOf(' {"b": [1.0, {"z": null, "é": "\\u00e9"}],\n"a": 1e2} ')).toBe(
      wholePayloadKey('{"a":100,"b":[1,{"z":null,"é":"é"}]}'),
    );
  });

  test('with paths is a JSON array of the selected values, in path order', () => {
    const data =
      '{"order": {"id": 7, "lines": [{"sku": "b"}, {"sku": "a"}]}, "at": {"b": 1, "a": 2}}';
    expect(keyOf(data, '$.order.id')).toBe('[7]');
    expect(keyOf(data, '$.at', '$.order.lines[-1].sku')).toBe('[{"a":2,"b":1},"a"]');
    expect(keyOf(data, '$.order.lines[?@.sku == "b"]')).toBe('[{"sku":"b"}]');
  });

  test('distinguishes strings from numbers, and several values from one array', () => {
    expect(keyOf('{"a": 1}', '$.a')).not.toBe(keyOf('{"a": "1"}', '$.a'));
    expect(keyOf('{"a": [1, 2]}', '$.a')).not.toBe(keyOf('{"x": 1, "y": 2}', '$.x', '$.y'));
    expect(keyOf('{"x": "a", "y": "b\\",\\"c"}', '$.x', '$.y')).not.toBe(
      keyOf('{"x": "a\\",\\"b", "y": "c"}', '$.x', '$.y'),
    );
  });

  test.each([
    ['9007199254740993', '9007199254740992'],
    ['-9007199254740993', '9007199254740993'],
    ['12345678901234567890', '12345678901234567891'],
    ['0.10000000000000001', '0.1'],
    ['12345678.1234567891', '12345678.1234567892'],
    ['1e400', '1e401'],
    ['1e400', '-1e400'],
    ['1e-400', '0'],
    ['1e400', '"Infinity"'],
    ['9007199254740993', '"9007199254740993"'],
    ['9007199254740993', '"9007199254740993e0"'],
    ['["\\u0000", 1e5]', '["\\u0000\\u0000", 100000]'],
    // The string equals the internal text that represents this number in the key.
    ['9007199254740993', '"\\u00009007199254740993e0"'],
    ['"\\u0000"', '"\\u0000\\u0000"'],
    ['1e99999999999999999999', '1e99999999999999999998'],
  ])('differs for %s and %s', (one, other) => {
    expect(keyOf(`[${one}]`)).not.toBe(keyOf(`[${other}]`));
    expect(keyOf(`{"id": ${one}}`, '$.id')).not.toBe(keyOf(`{"id": ${other}}`, '$.id'));
  });

  test.each([
    ['1', '1.0'],
    ['1', '10E-1'],
    ['0', '-0.0e7'],
    ['9007199254740993', '9007199254740993.0'],
    ['9007199254740993', '900719925474099300e-2'],
    ['0.00000012345678901234567', '1.2345678901234567e-7'],
    ['1e400', '10e+399'],
    ['["\\u0000", 1e5]', '["\\u0000", 100000]'],
    ['1e23', '100000000000000000000000'],
  ])('is the same for %s as for %s', (one, other) => {
    expect(keyOf(one)).toBe(keyOf(other));
  });

  test('treats __proto__ and toString as data, and ignores inherited properties', () => {
    expect(keyOf('{"__proto__": {"a": 1}}')).toBe(wholePayloadKey('{"__proto__":{"a":1}}'));
    expect(keyOf('{"__proto__": 9007199254740993}')).not.toBe(
      keyOf('{"__proto__": 9007199254740992}'),
    );
    expect(keyOf('{"__proto__": 5}', '$.__proto__')).toBe('[5]');
    expect(keyOf('{"toString": 1e5, "toJSON": "x"}')).toBe(
      wholePayloadKey('{"toJSON":"x","toString":100000}'),
    );
    for (const path of ['$.__proto__', '$.constructor', '$.id.length'])
      expect(() => keyOf('{"id": "x"}', path)).toThrow(
        error('KEY_MISSING', `the payload has nothing at ${path}`),
      );
  });

  test('takes the last of members that share a name', () => {
    expect(keyOf('{"a": 1, "a": 2}')).toBe(wholePayloadKey('{"a":2}'));
    expect(keyOf('{"a": 9007199254740993, "a": 2}')).toBe(wholePayloadKey('{"a":2}'));
  });

  test('treats null as a missing key', () => {
    expect(() => keyOf('{"a": {"b": null}}', '$.a.b')).toThrow(
      error('KEY_MISSING', 'the payload at $.a.b is null'),
    );
    expect(() => keyOf('null')).toThrow(error('KEY_MISSING', 'the payload is null'));
  });

  test('rejects a path with several matches, and reports their count', () => {
    const many = 200_000;
    const data = JSON.stringify({ a: Array.from({ length: many }, (_, index) => index) });
    expect(() => keyOf('{"a": [1, 1]}', '$.a[*]')).toThrow(
      error('MALFORMED_MESSAGE', '$.a[*] finds 2 values in the payload; a key needs exactly one'),
    );
    expect(() => keyOf(data, '$.a[*]')).toThrow(
      error(
        'MALFORMED_MESSAGE',
        `$.a[*] finds ${many} values in the payload; a key needs exactly one`,
      ),
    );
  });

  test('reads past a byte order mark', () => {
    expect(keyOf('\ufeff{"a": 1}', '$.a')).toBe('[1]');
  });

  test('rejects a path that is not a string', () => {
    expect(() => payloadKey(5 as never)).toThrow(
      'a JSONPath must be a string such as $.id, not number',
    );
  });

  test.each([
    '',
    '$.',
    '$[',
    'a',
    '$.a ',
    '$.a b',
    '$[?@.a ==]',
    '$[9007199254740992]',
    '$[?nosuch(@)]',
  ])('rejects the invalid path %j', (path) => {
    expect(() => payloadKey('$.ok', path)).toThrow(
      expect.objectContaining({
        code: 'INVALID_SETTINGS',
        message: expect.stringContaining(`the JSONPath ${JSON.stringify(path)} cannot be read: `),
      }),
    );
  });
});

const nested = (levels: number, inside = '') =>
  `${'['.repeat(levels)}${inside}${']'.repeat(levels)}`;

describe('payloadKey of a payload that cannot be read', () => {
  test.each<[string, string | Uint8Array, string[], string]>([
    ['nothing', '', ['$.a'], 'the payload is not JSON'],
    ['text', 'secret text', [], 'the payload is not JSON'],
    ['truncated JSON', '{"a": "secret', ['$.a'], 'the payload is not JSON'],
    [
      'truncated JSON with a long number',
      '{"a": 9007199254740993, "secret',
      ['$.a'],
      'the payload is not JSON',
    ],
    ['NaN', '{"a": NaN}', ['$.a'], 'the payload is not JSON'],
    [
      'invalid UTF-8',
      Buffer.from('7b2261223a22ff227d', 'hex'),
      ['$.a'],
      'the payload is not UTF-8',
    ],
    [
      'a lone surrogate',
      '{"secret": {"a": "\\ud83d"}}',
      ['$.secret.a'],
      'the payload at $.secret.a holds a lone surrogate',
    ],
    [
      'a lone surrogate in a name',
      '{"a": {"\\ude00": "secret"}}',
      ['$.a'],
      'the payload at $.a holds a lone surrogate',
    ],
    [
      'a lone surrogate anywhere',
      '["secret", "\\ud83d"]',
      [],
      'the payload holds a lone surrogate',
    ],
    ['an empty text', '{"a": " "}', ['$.a'], 'the payload at $.a is empty'],
    [
      '501 nesting levels',
      nested(501),
      ['$[0]'],
      'the payload is nested more than 500 levels deep',
    ],
    [
      '100,000 nesting levels',
      nested(100_000),
      [],
      'the payload is nested more than 500 levels deep',
    ],
    [
      '100,000 nesting levels and a long number',
      nested(100_000, '1e400'),
      [],
      'the payload is nested more than 500 levels deep',
    ],
    [
      '60 nesting levels for a recursive path',
      nested(60, '{"a": "secret"}'),
      ['$..a'],
      'the payload is nested too deeply for $..a',
    ],
  ])('throws without quoting the payload: %s', (_, data, paths, message) => {
    let thrown: unknown;
    try {
      keyOf(data, ...paths);
    } catch (error) {
      thrown = error;
    }
    expect([errorCodeOf(thrown), textOf(thrown), (thrown as Error).cause]).toEqual([
      'MALFORMED_MESSAGE',
      message,
      undefined,
    ]);
  });

  test('a lone surrogate outside the key path is accepted', () => {
    expect(keyOf('{"a": 1, "b": "\\ud83d"}', '$.a')).toBe('[1]');
  });

  test('500 nesting levels are accepted', () => {
    expect(keyOf(nested(500))).toBe(wholePayloadKey(nested(500)));
    expect(keyOf(nested(500, '1e2'))).toBe(wholePayloadKey(nested(500, '100')));
  });
});

describe('payloadFingerprint', () => {
  const fingerprint = (data: string, attributes = {}) =>
    payloadFingerprint()(testMessage({ data, attributes }));

  test('ignores white space and member order, but not values or attributes', () => {
    expect(fingerprint('{"b": 2, "a": 1}')).toBe(fingerprint('{"a":1,"b":2}'));
    expect(fingerprint('{"a":1}')).not.toBe(fingerprint('{"a":2}'));
    expect(fingerprint('{"a":1}', { kind: 'x' })).not.toBe(fingerprint('{"a":1}', { kind: 'y' }));
  });

  test.each(['no JSON', 'null', '""', '[1'])('uses the raw bytes of %j', (data) => {
    expect(fingerprint(data)).toBe(fingerprintOf(testMessage({ data })));
  });

  test('treats a payload with reordered members as a duplicate, not a conflict', async () => {
    const { worker } = dedupWorkers();
    const deliver = worker({ keyOf: payloadKey('$.id'), fingerprintOf: payloadFingerprint() })(
      counting(),
    );
    expect(await deliver(testMessage({ data: '{"id":1,"b":2}' }), context())).toEqual(
      ack('processed'),
    );
    expect(
      await deliver(testMessage({ messageId: '2', data: '{ "b":2, "id":1 }' }), context()),
    ).toEqual(ack('duplicate'));
    expect(
      await deliver(testMessage({ messageId: '3', data: '{"id":1,"b":3}' }), context()),
    ).toMatchObject({ reason: 'conflict' });
  });
});
