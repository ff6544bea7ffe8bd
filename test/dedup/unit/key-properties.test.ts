import { isDeepStrictEqual } from 'node:util';
import canonicalize from 'canonicalize';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { hash } from '../../../src/shared/core/message.ts';
import { attributeKey, payloadKey } from '../../../src/shared/dedup/keys/keys.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { searchSize, seed } from '../../support/runner/seed.ts';

const runs = (usual: number) => searchSize({ usual, search: usual * 10 });

/** Wraps the JSON in an array, because an empty string and null are rejected as keys. */
const keyOf = (text: string) => payloadKey()(testMessage({ data: `[${text}]` }));
const jsonValue = fc.jsonValue({ stringUnit: 'binary' });

/** Serializes the value as JSON with shuffled object members and extra whitespace. */
function shuffled(value: unknown, gen: fc.GeneratorValue): string {
  if (Array.isArray(value))
    return `[ ${value.map((element) => shuffled(element, gen)).join(' ,')}]`;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  const members = Object.entries(value);
  const inOrder = gen(fc.shuffledSubarray<[string, unknown]>, members, {
    minLength: members.length,
  });
  return `{${inOrder.map(([name, member]) => `\n${JSON.stringify(name)}: ${shuffled(member, gen)}`).join(',')} }`;
}

describe('payloadKey', () => {
  test('does not depend on the order of members', async () => {
    await fc.assert(
      fc.property(jsonValue, fc.gen(), (value, gen) => {
        expect(keyOf(shuffled(value, gen))).toBe(keyOf(JSON.stringify(value)));
      }),
      { seed, numRuns: runs(100) },
    );
  });

  test('differs where the values differ', async () => {
    // Uses a small alphabet, so that equal values are generated too.
    const few = fc.jsonValue({ stringUnit: fc.constantFrom('a', ',', '"', '\0'), maxDepth: 2 });
    const sameValue = (one: unknown, other: unknown) =>
      isDeepStrictEqual(JSON.parse(JSON.stringify(one)), JSON.parse(JSON.stringify(other)));
    await fc.assert(
      fc.property(few, few, (one, other) => {
        expect(keyOf(JSON.stringify(one)) === keyOf(JSON.stringify(other))).toBe(
          sameValue(one, other),
        );
      }),
      { seed, numRuns: runs(1_000) },
    );
  });

  test('matches RFC 8785 for doubles and for strings without a leading NUL', async () => {
    await fc.assert(
      fc.property(jsonValue, (value) => {
        const text = JSON.stringify(value);
        fc.pre(!text.includes('"\\u0000'));
        expect(keyOf(text)).toBe(`sha256:${hash(canonicalize([value]) ?? '')}`);
      }),
      { seed, numRuns: runs(100) },
    );
  });

  test('compares numbers by their exact decimal value', async () => {
    const written = fc.record({
      digits: fc.bigInt(9_007_199_254_740_980n, 9_007_199_254_741_000n),
      zeros: fc.nat(3),
      point: fc.nat(3),
    });
    type Written = { readonly digits: bigint; readonly zeros: number; readonly point: number };
    const text = ({ digits, zeros, point }: Written) => `${digits}${'0'.repeat(zeros)}e-${point}`;
    const thousandfold = ({ digits, zeros, point }: Written) =>
      digits * 10n ** BigInt(zeros + 3 - point);
    await fc.assert(
      fc.property(written, written, (one, other) => {
        expect(keyOf(text(one)) === keyOf(text(other))).toBe(
          thousandfold(one) === thousandfold(other),
        );
      }),
      { seed, numRuns: runs(2_000) },
    );
  });
});

test('attributeKey differs where a value differs', async () => {
  const value = fc.string({
    unit: fc.constantFrom('a', ',', '"', '\\', '[', ']'),
    minLength: 1,
    maxLength: 4,
  });
  const pair = fc.record({ x: value, y: value });
  await fc.assert(
    fc.property(pair, pair, (one, other) => {
      const key = attributeKey('x', 'y');
      expect(
        key(testMessage({ attributes: one })) === key(testMessage({ attributes: other })),
      ).toBe(one.x === other.x && one.y === other.y);
    }),
    { seed, numRuns: runs(1_000) },
  );
});
