import { expect, test } from 'vitest';
import { nodesOf, nonEmpty, ourFiles, textOf } from './source.ts';

function hasAwait(node: unknown): boolean {
  if (typeof node !== 'object' || node === null) return false;
  const { type = '' } = Object(node);
  return (
    type === 'AwaitExpression' || (!/Function/.test(type) && Object.values(node).some(hasAwait))
  );
}

/** While a later element awaits, the earlier promises have no handler, so a rejection ends the process. */
const awaitsInList = (text: string): boolean =>
  nodesOf(text).some(
    ({ callee, arguments: given }) =>
      Object(callee).object?.name === 'Promise' && hasAwait(Object(given)[0]?.elements?.slice(1)),
  );

test('no list of promises awaits after its first element', () => {
  const files = ['src', 'functions', 'appengine'].flatMap((folder) => ourFiles(folder));
  const sources = nonEmpty(files.filter((path) => path.endsWith('.ts')));
  expect(sources.filter((path) => awaitsInList(textOf(path)))).toEqual([]);
});

test.each([
  ['Promise.all([a(), b(await c())]);', true],
  ['Promise.all([a(await c()), b(async () => await c())]);', false],
])('the rule flags %s: %s', (text, isFound) => expect(awaitsInList(text)).toBe(isFound));
