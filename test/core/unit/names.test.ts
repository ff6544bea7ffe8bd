import { describe, expect, test } from 'vitest';
import { documentId, encodeName, hash } from '../../../src/shared/core/message.ts';
import { streamIdOf, streamInId } from '../../../src/shared/core/stream-id.ts';

const malformed = (reason: RegExp) =>
  expect.objectContaining({ code: 'MALFORMED_MESSAGE', message: expect.stringMatching(reason) });

describe('hash', () => {
  test.each([
    ['abc', 'ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad'],
    ['é', '4a99557e4033c3539de2eb65472017cad5f9557f7a0625a09f1c3f6e2ba69c4c'],
  ])('of %s is the SHA-256 of its UTF-8 bytes in lower-case hex', (text, digest) => {
    expect(hash(text)).toBe(digest);
  });
});

describe('encodeName', () => {
  test.each([
    ['orders-7', 'orders-7'],
    ['a/b c', 'a%2Fb%20c'],
    ['.', '%2E'],
    ['..', '%2E%2E'],
    ['__x__', '%5F%5Fx%5F%5F'],
    ['a~b', 'a%7Eb'],
    ['100%', '100%25'],
    ['é', '%C3%A9'],
    ['😀', '%F0%9F%98%80'],
  ])('writes %s as %s', (name, encoded) => {
    expect(encodeName(name, 'name')).toBe(encoded);
  });

  test('rejects an empty name or a lone surrogate, and names the argument', () => {
    expect(() => encodeName('', 'the stream')).toThrow(malformed(/^the stream is empty$/));
    expect(() => encodeName('\udc00', 'the stream')).toThrow(
      malformed(/^the stream holds a lone surrogate$/),
    );
  });
});

describe('documentId', () => {
  test('joins names so that different lists cannot collide', () => {
    expect(documentId(encodeName('a~b', 'name'), encodeName('c', 'name'))).toBe('a%7Eb~c');
    expect(documentId(encodeName('a', 'name'), encodeName('b~c', 'name'))).toBe('a~b%7Ec');
  });

  test('may have 1,500 bytes and not one more', () => {
    expect(documentId('x'.repeat(1_000), 'y'.repeat(499))).toHaveLength(1_500);
    expect(() => documentId('x'.repeat(1_000), 'y'.repeat(500))).toThrow(
      malformed(/1501 bytes is needed; at most 1500/),
    );
  });
});

describe('streamIdOf', () => {
  const longestScope = `${'c'.repeat(256)}~`;
  const ascii = String.fromCharCode(...Array(128).keys());
  const names = {
    Chinese: `${'顧'.repeat(341)}x`,
    emoji: '😀'.repeat(256),
    slashes: '/'.repeat(1_024),
    NUL: '\0'.repeat(1_024),
    underscores: '_'.repeat(1_024),
    'every ASCII character': '😀'.repeat(16) + ascii.repeat(8).slice(0, 960),
    'the four escaped characters': '😀'.repeat(16) + '\0%/~'.repeat(240),
    'escapes of its own': '%7f01%2F'.repeat(128),
  };

  test.each(Object.entries(names))('1,024 bytes of %s fit, and can be read back', (_, name) => {
    expect(Buffer.byteLength(name)).toBe(1_024);
    for (const scope of ['', 'c~', longestScope]) {
      const id = streamIdOf(name, scope);
      expect(Buffer.byteLength(id)).toBeLessThanOrEqual(1_500);
      expect(id.slice(scope.length)).not.toMatch(/[\0/~]|^__/);
      expect(streamInId(id)).toBe(name);
    }
  });

  test('a name is encoded as usual while that fits', () => {
    expect(streamIdOf('.'.repeat(500))).toBe('%2E'.repeat(500));
    expect(streamIdOf('.'.repeat(500), 'c~')).toBe(`c~${'%2E'.repeat(16)}${'.'.repeat(484)}`);
    expect(streamIdOf('/'.repeat(501))).toBe(`${'%2F'.repeat(16)}%7f01${'0'.repeat(485)}`);
  });

  test('a name that no attribute can hold is refused by its size', () => {
    expect(() => streamIdOf('x'.repeat(2_000))).toThrow(
      malformed(/^the stream's name has 2000 bytes; at most 1024/),
    );
  });
});
