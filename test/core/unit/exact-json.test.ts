import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { parseExactly } from '../../../src/shared/core/json.ts';
import { jsonTextOf } from '../../../src/shared/core/publishing.ts';
import { testMessage } from '../../../src/testing/handler-arguments.ts';
import { seed } from '../../support/runner/seed.ts';

test.each<[string, unknown]>([
  ['9007199254740991', 9007199254740991],
  ['-9007199254740991', -9007199254740991],
  ['9007199254740992', 9007199254740992n],
  [' -9007199254740993\n', -9007199254740993n],
  [`1${'0'.repeat(400)}`, 10n ** 400n],
  ['1e21', 1e21],
  ['null', null],
  [
    '[1e21,0.90071992547409930,1e-9007199254740993,9007199254740993.0,9007199254740991]',
    [1e21, 0.9007199254740993, 0, 2 ** 53, 9007199254740991],
  ],
  ['9007199254740993.0', 2 ** 53],
  ['9007199254740993e0', 2 ** 53],
  ['0.90071992547409930', 0.9007199254740993],
  ['1e-9007199254740993', 0],
  ['"9007199254740993"', '9007199254740993'],
  ['"[9007199254740993]"', '[9007199254740993]'],
  [String.raw`["\",9007199254740993,"]`, ['",9007199254740993,']],
  [String.raw`["\\",9007199254740993,""]`, ['\\', 9007199254740993n, '']],
  ['{"a":9007199254740993,"a":9007199254740995}', { a: 9007199254740995n }],
  ['{"__proto__":9007199254740993}', { ['__proto__']: 9007199254740993n }],
])('%s is parsed exactly', (text, value) => {
  expect(parseExactly(text)).toEqual(value);
});

test.each([
  '{9007199254740993:1}',
  '[09007199254740993]',
  '[--9007199254740993]',
  '[9007199254740993',
])('%s stays invalid', (text) => expect(() => parseExactly(text)).toThrow(SyntaxError));

test('a long integer is found at any allowed depth', () => {
  let value = parseExactly(`${'['.repeat(50_000)}9007199254740993${']'.repeat(50_000)}`);
  while (Array.isArray(value)) [value] = value;
  expect(value).toBe(9007199254740993n);
});

test('any JSON is parsed as by a reviver that sees the digits', async () => {
  const digits = fc.bigInt(-(10n ** 22n), 10n ** 22n);
  const inText = fc
    .array(fc.oneof(digits, fc.constantFrom(...'"\\,:[] ')))
    .map((parts) => parts.join(''));
  const revived = (_: string, value: unknown, { source = '' } = {}) =>
    /^-?\d+$/.test(source) && !Number.isSafeInteger(value) ? BigInt(source) : value;
  const leaf = fc.oneof(digits, inText, fc.double({ noNaN: true, noDefaultInfinity: true }));
  await fc.assert(
    fc.property(fc.array(fc.oneof(leaf, fc.dictionary(inText, leaf))), (value) => {
      const text = jsonTextOf(value);
      expect(parseExactly(text)).toEqual(JSON.parse(text, revived));
    }),
    { seed },
  );
});

test('a bigint is written as an integer, and a large number as before', () => {
  expect(jsonTextOf([7n, -(2n ** 64n), 2 ** 60, 1e21])).toBe(
    '[7,-18446744073709551616,1152921504606847000,1e+21]',
  );
  expect(testMessage({ json: 2n ** 63n }).value).toBe(2n ** 63n);
});

test("a program's own toJSON can make a bigint a string, but cannot round it", () => {
  onTestFinished(() => void Reflect.deleteProperty(BigInt.prototype, 'toJSON'));
  const textWith = (convert: (value: bigint) => unknown) => {
    Reflect.set(BigInt.prototype, 'toJSON', function (this: bigint) {
      return convert(this);
    });
    return jsonTextOf([9007199254740993n]);
  };
  expect([String, Number].map(textWith)).toEqual(['["9007199254740993"]', '[9007199254740993]']);
});
