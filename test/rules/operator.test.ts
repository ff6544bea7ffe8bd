import { posix } from 'node:path';
import { expect, test } from 'vitest';
import { nameOf, nodesOf, nonEmpty, ourFiles, type SyntaxNode, textOf } from './source.ts';

const facade = 'src/operator/operator.ts';
const clients = ['src/connect', 'src/cli', 'src/console']
  .flatMap((folder) => ourFiles(folder))
  .filter((path) => path.endsWith('.ts'));

type Value = { readonly path: string; readonly name: string };

/** The values that a file imports from `src/operator/`. A whole module has the name `*`. */
function valuesImportedBy(path: string): Value[] {
  return nodesOf(textOf(path)).flatMap(({ source, importKind, exportKind, type, specifiers }) => {
    const from = (source as SyntaxNode | undefined)?.value;
    if (typeof from !== 'string' || [importKind, exportKind].includes('type')) return [];
    const target = posix.join(posix.dirname(path), from);
    if (!target.startsWith('src/operator/') || type === 'TSImportType') return [];
    return ((specifiers ?? [{}]) as SyntaxNode[])
      .filter((one) => one.importKind !== 'type')
      .map(({ imported }) => ({ path: target, name: nameOf(imported) || '*' }));
  });
}

/** The top-level functions and constants of a file, by name. */
function declarationsIn(path: string): Map<string, SyntaxNode> {
  const statements = (nodesOf(textOf(path))[0]?.body ?? []) as SyntaxNode[];
  return new Map(
    statements
      .map((statement) => (statement.declaration ?? statement) as SyntaxNode)
      .flatMap((one) => (one.declarations ?? one) as SyntaxNode | SyntaxNode[])
      .filter(({ type }) => type === 'FunctionDeclaration' || type === 'VariableDeclarator')
      .map((one) => [nameOf(one.id), one]),
  );
}

/** Whether neither a value nor anything that it uses in `src/operator/` is asynchronous. */
function isPure({ path, name }: Value, seen = new Set<string>()): boolean {
  if (seen.has(`${path} ${name}`)) return true;
  seen.add(`${path} ${name}`);
  const declarations = declarationsIn(path);
  const declaration = declarations.get(name);
  if (!declaration) return false;
  const nodes = nodesOf(textOf(path)).filter(
    ({ start, end }) =>
      Number(start) >= Number(declaration.start) && Number(end) <= Number(declaration.end),
  );
  const names = new Set(nodes.map(nameOf));
  if (names.has('Promise') || nodes.some((node) => node.async)) return false;
  return [
    ...[...declarations.keys()].map((own) => ({ path, name: own })),
    ...valuesImportedBy(path),
  ]
    .filter((value) => names.has(value.name))
    .every((value) => isPure(value, seen));
}

test('the API, the CLI and the console import only the Operator, types and pure functions', () => {
  const imported = clients.flatMap((client) =>
    valuesImportedBy(client).map((value) => ({ client, ...value })),
  );
  expect(nonEmpty(imported).filter((one) => one.path !== facade && !isPure(one))).toEqual([]);
});

test.each([
  ['src/operator/names/known-names.ts', 'unknownNameText', true],
  ['src/operator/names/known-names.ts', 'knowsStream', false],
  ['src/operator/streams/commands.ts', 'createFifoCommands', false],
  ['src/operator/names/known-names.ts', '*', false],
])('in %s, whether %s counts as pure is %s', (path, name, expected) => {
  expect(isPure({ path, name })).toBe(expected);
});

test('only the checks of the setup in doctor query the database themselves', () => {
  expect(clients.filter((path) => /\binspect\b\s*\.begin\(/.test(textOf(path)))).toEqual([
    'src/cli/doctor/gather.ts',
    'src/cli/doctor/held-work.ts',
  ]);
});

test('apart from doctor and the setup of a connection, no client opens the store', () => {
  const openers = clients.filter((path) => /\bruntime\.store\(/.test(textOf(path)));
  expect(openers.filter((path) => !path.startsWith('src/cli/doctor/')).sort()).toEqual([
    'src/connect/open.ts',
    'src/console/connection.ts',
  ]);
});
