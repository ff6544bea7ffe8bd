import { expect, test } from 'vitest';
import { nameOf, nodesOf, ourFiles, type SyntaxNode, textOf } from './source.ts';

const executor = 'src/shared/execution/executor.ts';
const library = ['src/connect', 'src/low-level', 'src/runtime', 'src/shared']
  .flatMap((folder) => ourFiles(folder))
  .filter((path) => path.endsWith('.ts'));

type Finder = (nodes: readonly SyntaxNode[], text: string) => readonly SyntaxNode[];

/** The innermost function declaration around each match, as `file: function`. */
const functionsWith = (find: Finder, paths = library): string[] =>
  paths.flatMap((path) => {
    const text = textOf(path);
    const nodes = nodesOf(text);
    const functions = nodes
      .filter(({ type }) => type === 'FunctionDeclaration')
      .sort((a, b) => Number(b.start) - Number(a.start));
    const around = (node: SyntaxNode) =>
      functions.find(
        ({ start, end }) => Number(start) <= Number(node.start) && Number(node.end) <= Number(end),
      );
    return find(nodes, text).map((node) => `${path}: ${nameOf(around(node)?.id)}`);
  });

/**
 * Calls of a variable or member that the file declares as a `UserHandler`, or that is named
 * `handler`.
 */
const handlerCalls: Finder = (nodes, text) => {
  const names = ['handler', ...(text.match(/\w+(?=\??: UserHandler\b)/g) ?? [])];
  const isHandler = (callee: unknown) =>
    names.includes(
      nameOf(callee)
        .replace(/\.(call|apply)$/, '')
        .split('.')
        .at(-1) ?? '',
    );
  return nodes.filter(({ type, callee }) => type === 'CallExpression' && isHandler(callee));
};

const callsWith =
  (literal: string): Finder =>
  (nodes) =>
    nodes.filter(
      (node) =>
        node.type === 'CallExpression' &&
        (node.arguments as SyntaxNode[]).some(({ value }) => value === literal),
    );

test('one function calls user handlers', () => {
  expect(functionsWith(handlerCalls)).toEqual([`${executor}: call`]);
});

test.each(['handler failed', 'ptk.dedup.handled'])(
  'one function reports the outcome of a handler: %s',
  (literal) => {
    // `createIdempotent` wraps ordinary functions, which have no message, retry or dead letter.
    const paths = library.filter((path) => path !== 'src/shared/dedup/idempotent.ts');
    expect(functionsWith(callsWith(literal), paths)).toEqual([`${executor}: report`]);
  },
);

test('only the executor classifies what a handler returns or throws', () => {
  const found = functionsWith((nodes) =>
    nodes.filter(({ type, callee }) => type === 'CallExpression' && nameOf(callee) === 'classify'),
  );
  expect(new Set(found.map((one) => one.split(':')[0]))).toEqual(new Set([executor]));
});

test.each(['handler(a, b);', 'parts.handler.call(a);', 'const f = (run: UserHandler) => run(a);'])(
  'the rule finds the call in %s',
  (text) => {
    expect(handlerCalls(nodesOf(text), text)).toHaveLength(1);
  },
);
