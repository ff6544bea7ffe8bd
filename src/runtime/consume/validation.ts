import { deadLetter, type Verdict } from '../../shared/core/delivery.ts';
import { errorCodeOf, textOf } from '../../shared/core/errors.ts';
import { is } from '../../shared/core/option-checks.ts';
import type { Delivered } from '../context/message.ts';
import { describeIssues, type Invalid } from './schema-paths.ts';
import type { SchemaResult, StandardSchema } from './standard-schema.ts';

/** Validates the `schema` option. */
export const schemaRule = is.rule(
  'a Standard Schema, for example from Zod 3.24 or later, Valibot 1 or ArkType 2',
  (value) => {
    const { version, validate } = Object(Object(value)['~standard']);
    return version === 1 && typeof validate === 'function';
  },
);

/** The schema's output, or the paths at which the value does not fit. */
export type Validated<Value> = { readonly value: Value } | Invalid;

/**
 * @throws Error if the schema throws, with only the name of that error: its message may quote the
 * value
 */
export async function validated<Value>(
  schema: StandardSchema<unknown, Value>,
  value: unknown,
): Promise<Validated<Value>> {
  const result = await resultOf(schema, value).catch((error: unknown) => {
    if (errorCodeOf(error)) throw error;
    throw new Error(
      `the schema threw ${error instanceof Error ? error.name : 'a non-Error value'}`,
      { cause: error },
    );
  });
  return result.issues ? describeIssues(schema, result.issues, value) : { value: result.value };
}

type ZodSchema<Value> = {
  safeParseAsync?(
    value: unknown,
  ): Promise<{ success: true; data: Value } | { success: false; error: SchemaResult<never> }>;
};

async function resultOf<Value>(
  schema: StandardSchema<unknown, Value> & ZodSchema<Value>,
  value: unknown,
): Promise<SchemaResult<Value>> {
  const standard = schema['~standard'];
  if (standard.vendor !== 'zod' || !schema.safeParseAsync) return standard.validate(value);
  // Zod's `validate` runs an async refinement twice and drops the first promise, whose rejection
  // would end the process.
  const result = await schema.safeParseAsync(value);
  return result.success ? { value: result.data } : result.error;
}

/** A message with its validated `value`, or the dead letter of a message that fails the schema. */
export async function withValue(
  schema: StandardSchema<unknown, unknown>,
  message: Delivered,
): Promise<Delivered | Verdict> {
  let json: unknown;
  try {
    json = message.json();
  } catch (error) {
    return deadLetter('malformed', textOf(error));
  }
  const result = await validated(schema, json);
  return 'paths' in result
    ? deadLetter('malformed', `the message does not fit the schema at ${result.paths}`)
    : { ...message, value: result.value };
}
