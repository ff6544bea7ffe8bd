import { inspect } from 'node:util';
import { expect, test } from 'vitest';
import { failureOf, ToolkitError, unknownCommit } from '../../../src/shared/core/errors.ts';

const error = unknownCommit('Postgres', new Error('lost'));

test('reading the result of an unknown commit throws its error', () => {
  expect(() => error.result).toThrow(error);
});

test('the error of an unknown commit can be copied, logged and serialized', () => {
  expect({ ...error }).toMatchObject({ committed: 'unknown' });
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
