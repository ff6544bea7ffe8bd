import { type } from 'arktype';
import * as v from 'valibot';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { z as z3 } from 'zod/v3';
import type { StandardSchema } from '../../../src/runtime/consume/standard-schema.ts';
import { validated } from '../../../src/runtime/consume/validation.ts';

async function reasonFor(schema: StandardSchema, value: unknown) {
  const result = await validated(schema, value);
  return 'paths' in result ? result.explain() : '';
}

test.each<[string, StandardSchema]>([
  ['Zod', z.object({ kind: z.enum(['usage', 'paid']) })],
  [
    'a union of Zod',
    z.discriminatedUnion('kind', [
      z.object({ kind: z.literal('usage') }),
      z.object({ kind: z.literal('paid') }),
    ]),
  ],
  ['Zod 3', z3.object({ kind: z3.enum(['usage', 'paid']) })],
  ['Valibot', v.object({ kind: v.picklist(['usage', 'paid']) })],
  ['ArkType', type({ kind: "'usage' | 'paid'" })],
])('the error of %s shows the allowed values, and not the misspelled one', async (_, schema) => {
  const reason = await reasonFor(schema, { kind: 'Usage', before: 'paid' });
  expect(reason).toMatch(/["']usage["']/);
  expect(reason).toMatch(/["']paid["']/);
  expect(reason).not.toContain('Usage');
});

test('the error says that a large integer is a bigint', async () => {
  expect(await reasonFor(z.number(), 2n ** 60n)).toContain('expected number, received bigint');
});

test.each(['Ada Lovelace', 40817810099910004n])(
  'a custom message cannot quote %s',
  async (value) => {
    const schema = z
      .any()
      .refine(() => false, { error: ({ input }) => `expected other than "${input}"` });
    expect(await reasonFor(schema, value)).toBe('$ (expected other than "…")');
  },
);
