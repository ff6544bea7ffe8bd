import { expect, test } from 'vitest';
import { importsOf, nodesOf, nonEmpty, ourFiles, type SyntaxNode, textOf } from './source.ts';

const { peerDependenciesMeta } = JSON.parse(textOf('package.json'));
const optional = nonEmpty(Object.keys(peerDependenciesMeta));
const isOptional = (name: unknown) => optional.some((one) => `${name}/`.startsWith(`${one}/`));

const contains = (outer: unknown, inner: SyntaxNode) =>
  Object(outer).start <= Number(inner.start) && Number(inner.end) <= Object(outer).end;

/**
 * `next build` fails on a missing package unless its `import()` is in a `try` block of the same
 * function. `.catch()` does not count.
 */
function unguardedImports(text: string): unknown[] {
  const nodes = nodesOf(text);
  const isGuarded = (node: SyntaxNode) =>
    nodes.findLast(
      (outer) =>
        (outer.type === 'TryStatement' && contains(outer.block, node)) ||
        (outer.type.includes('Function') && contains(outer, node)),
    )?.type === 'TryStatement';
  return nodes
    .filter(({ type, source }) => type === 'ImportExpression' && isOptional(Object(source).value))
    .filter((node) => !isGuarded(node))
    .map(({ source }) => Object(source).value);
}

test('the library loads an optional package only with import() in a try block', () => {
  const offences = ourFiles('src')
    .filter(
      (path) => path.endsWith('.ts') && optional.some((name) => textOf(path).includes(`'${name}`)),
    )
    .flatMap((path) => {
      const eager = importsOf(path)
        .filter(
          ({ target, typeOnly, isDeferred }) => isOptional(target) && !typeOnly && !isDeferred,
        )
        .map(({ target }) => target);
      return [...eager, ...unguardedImports(textOf(path))].map((name) => `${path} imports ${name}`);
    });
  // The build gives the local stack its own copy of Express.
  expect(offences).toEqual(['src/stack/deployables.ts imports express']);
});

test.each([
  ["import('pg').catch(f);", ['pg']],
  ["try { f(() => import('pg/lib/client.js')); } catch {}", ['pg/lib/client.js']],
  ["try { f(); } catch { await import('redis'); }", ['redis']],
  ["async function f() { try { return await import('pg'); } catch {} }", []],
  ["import('pg-other');", []],
])('in %s the optional-import rule finds %j', (text, found) => {
  expect(unguardedImports(text)).toEqual(found);
});
