import { scope, type } from 'arktype';
import * as v from 'valibot';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import * as mini from 'zod/mini';
import { z as z3 } from 'zod/v3';
import type { StandardSchema } from '../../../src/runtime/consume/standard-schema.ts';
import { validated, withValue } from '../../../src/runtime/consume/validation.ts';
import { toDelivered } from '../../../src/runtime/context/message.ts';
import { failureOf } from '../../../src/shared/core/errors.ts';
import { testMessage } from '../../../src/testing/doubles.ts';

const pathsAt = async (schema: StandardSchema, value: unknown) =>
  Reflect.get(await validated(schema, value), 'paths');

describe('the paths in a validation error', () => {
  const value = {
    items: [{ price: 1 }, { price: 'secret' }],
    accounts: { alice: { limit: 'secret' }, 4711: { limit: 'secret' } },
  };

  test.each<[string, StandardSchema]>([
    [
      'Zod',
      z.object({
        items: z.array(z.object({ price: z.number() })),
        accounts: z.record(z.string(), z.object({ limit: z.number() })),
      }),
    ],
    [
      'Zod 3',
      z3.object({
        items: z3.array(z3.object({ price: z3.number() })),
        accounts: z3.record(z3.object({ limit: z3.number() })),
      }),
    ],
    [
      'Zod Mini',
      mini.object({
        items: mini.array(mini.object({ price: mini.number() })),
        accounts: mini.record(mini.string(), mini.object({ limit: mini.number() })),
      }),
    ],
    [
      'Valibot',
      v.object({
        items: v.array(v.object({ price: v.number() })),
        accounts: v.record(v.string(), v.object({ limit: v.number() })),
      }),
    ],
    [
      'ArkType',
      type({
        items: type({ price: 'number' }).array(),
        accounts: { '[string]': { limit: 'number' } },
      }),
    ],
  ])('show the field names of a %s schema, and mask record keys', async (_, schema) => {
    expect((await pathsAt(schema, value)).split(', ').sort()).toEqual([
      '$.accounts.*.limit',
      '$.items[1].price',
    ]);
  });

  test.each<[string, StandardSchema]>([
    ['Valibot', v.strictObject({})],
    ['ArkType', type({ '+': 'reject' })],
    ['Zod', z.object({}).catchall(z.string())],
  ])('hide an unexpected key, with %s', async (_, schema) => {
    expect(await pathsAt(schema, { alice: 1 })).toBe('$.*');
  });

  const zodTree: z.ZodType = z.object({
    next: z.lazy(() => z.object({ leaf: z.number(), tree: zodTree.optional() })),
  });
  const valibotTree = (): v.GenericSchema =>
    v.object({
      next: v.lazy(() => v.object({ leaf: v.number(), tree: v.optional(valibotTree()) })),
    });
  test.each<[string, StandardSchema]>([
    ['Zod', zodTree],
    ['Valibot', valibotTree()],
    [
      'ArkType',
      scope({ tree: { next: 'node' }, node: { leaf: 'number', 'tree?': 'tree' } }).export().tree,
    ],
  ])('follow a recursive schema of %s', async (_, schema) => {
    expect(await pathsAt(schema, { next: { leaf: 1, tree: { next: {} } } })).toBe(
      '$.next.tree.next.leaf',
    );
  });

  test('follow unions, pipes, and fields that are named like the parts of a schema', async () => {
    const inner = v.pipe(v.object({ entries: v.object({ 'a b': v.number() }) }), v.readonly());
    expect(
      await pathsAt(v.variant('key', [v.object({ key: v.literal(1), shape: inner })]), {
        key: 1,
        shape: { entries: {} },
      }),
    ).toBe('$.shape.entries["a b"]');
  });

  test('of an unknown library mask ids and addresses, and are limited to five', async () => {
    const paths = [
      ['customer', { key: 'email' }],
      ['by', 'a@example.com'],
      ['ids', 4711],
      ['cards', 'c4111'],
      [],
      ['f'],
      ['g'],
    ];
    const validate = () => ({ issues: paths.map((path) => ({ message: 'secret', path })) });
    expect(await pathsAt({ '~standard': { version: 1, vendor: 'own', validate } }, {})).toBe(
      '$.customer.email, $.by.*, $.ids.*, $.cards.*, $ and 2 more',
    );
  });
});

describe('a schema that throws', () => {
  const fail = async () => Promise.reject(new TypeError('secret'));

  // Calling Zod's own `validate` would leave an unhandled rejection here, for which Vitest fails
  // the run.
  test.each<[string, StandardSchema]>([
    ['Zod', z.string().refine(fail)],
    ['Zod 3', z3.string().refine(fail)],
    ['Valibot', v.pipeAsync(v.string(), v.checkAsync(fail))],
  ])('is a failure that does not quote the error, with %s', async (_, schema) => {
    const error = await withValue(schema, toDelivered(testMessage({ data: '"a"' }))).catch(
      (thrown: unknown) => thrown,
    );
    expect(failureOf(error).reason).toBe('the schema threw TypeError');
    expect(JSON.stringify(failureOf(error))).not.toContain('secret');
  });
});

describe('a message', () => {
  test('without a schema is parsed once, when its value is read', () => {
    const message = toDelivered(testMessage({ data: '{"a":1}' }));
    expect(message.value).toEqual({ a: 1 });
    expect(message.value).toBe(message.value);
    const binary = toDelivered(testMessage({ data: 'no JSON' }));
    expect({ ...binary }.text()).toBe('no JSON');
    expect(() => binary.value).toThrow('is not valid JSON');
    expect(Object.assign(binary, { value: 1 }).value).toBe(1);
  });

  test('with broken stream attributes has no stream', () => {
    expect(
      toDelivered(testMessage({ attributes: { 'ptk-stream': 's', 'ptk-seq': 'x' } })),
    ).toMatchObject({ stream: undefined });
  });
});
