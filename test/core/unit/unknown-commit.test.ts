import { inspect } from 'node:util';
import { expect, test } from 'vitest';
import { failureOf, ToolkitError, unknownCommit } from '../../../src/shared/core/errors.ts';

const error = unknownCommit('Postgres', new Error('lost'));

test.each<[string, () => Promise<unknown>]>([
  ['awaits', async () => void (await error.result)],
  ['returns', async () => error.result],
  ['reads a member of', async () => Object(error.result).id],
  ['calls a method of', async () => Object(error.result).toString()],
  ['iterates over', async () => [...Object(error.result)]],
  ['responds with', async () => JSON.stringify(error.result)],
  ['responds with an object around', async () => JSON.stringify({ result: error.result })],
  ['copies', async () => ({ ...Object(error.result) })],
])('code that %s the result of an unknown commit gets the error', (_, use) =>
  expect(use()).rejects.toBe(error),
);

test('the error of an unknown commit can be destructured, and its parts can be printed', () => {
  const { committed, result, ...rest } = error;
  expect(committed).toBe('unknown');
  expect(rest).toMatchObject({ code: 'STORE_UNAVAILABLE' });
  expect(`${result}`).toBe('undefined');
  expect(() => inspect({ result }, { showHidden: true })).not.toThrow();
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
