import { inspect } from 'node:util';
import { expect, test } from 'vitest';
import { failureOf, ToolkitError, unknownCommit } from '../../../src/shared/core/errors.ts';

const error = unknownCommit('Postgres', new Error('lost'));

test.each<[string, () => Promise<unknown>]>([
  ['returns', async () => error.result],
  ['reads a member of', async () => Object(error.result).id],
])('code that %s the result of an unknown commit gets the error', (_, use) =>
  expect(use()).rejects.toBe(error),
);

test('the error of an unknown commit can be destructured, logged and serialized', () => {
  const { committed, result } = error;
  expect(JSON.stringify({ committed, result })).toBe('{"committed":"unknown"}');
  expect(() => [`${result}`, inspect(result, { showHidden: true })]).not.toThrow();
  expect(Object.getOwnPropertyNames(error)).not.toContain('result');
  for (const name in error) expect(name).not.toBe('result');
  expect(error.constructor).toBe(ToolkitError);
  for (const text of [
    inspect(error, { showHidden: true, getters: true }),
    JSON.stringify(error, Object.getOwnPropertyNames(error)),
    structuredClone(error).message,
    failureOf(error).reason,
  ])
    expect(text).toContain('may or may not be committed');
});
