import { describe, expect, test } from 'vitest';
import { nameOf, nodesOf, nonEmpty, ourFiles, type SyntaxNode, textOf } from './source.ts';

const sourceOf = (text: string) => (node: SyntaxNode) =>
  text.slice(Number(node.start), Number(node.end));
const findings = (paths: readonly string[], find: (text: string) => readonly string[]) =>
  nonEmpty(paths).flatMap((path) => find(textOf(path)).map((found) => `${path}: ${found}`));

/**
 * Bundler plugins and string replacements: the means by which a build script can edit source text.
 */
const textEdits = (text: string): string[] =>
  nodesOf(text)
    .filter(
      (node) =>
        nameOf(node.key) === 'plugins' ||
        (node.type === 'CallExpression' && /\.replace(All)?$/.test(nameOf(node.callee))),
    )
    .map(sourceOf(text));

const v8Flags = (text: string): string[] => text.match(/\bsetFlagsFromString\b/g) ?? [];

const nodeGlobals =
  'process globalThis global console Object Array Function Promise Error Date Math JSON Map Set Buffer'.split(
    ' ',
  );
/** Node documents these as writable. */
const writable = /^(process\.exitCode|process\.env(\.\w*)?|Error\.stackTraceLimit)$/;
const definers =
  /^(Object\.(assign|definePropert(y|ies)|setPrototypeOf)|Reflect\.(set|defineProperty|setPrototypeOf))$/;

/**
 * The dotted name of an expression, without type assertions. A call of `process.getBuiltinModule`
 * gets the name `node:`.
 */
function pathOf(expression: unknown): string {
  const node = expression as SyntaxNode | null | undefined;
  if (node?.type === 'MemberExpression') return `${pathOf(node.object)}.${nameOf(node.property)}`;
  if (node?.type === 'CallExpression')
    return nameOf(node.callee) === 'process.getBuiltinModule' ? 'node:' : '';
  return node?.expression ? pathOf(node.expression) : nameOf(node);
}

/**
 * Writes to a member of one of Node's globals, of an import from Node, or of a variable that is
 * another name for either.
 */
function builtInPatches(text: string): string[] {
  const nodes = nodesOf(text);
  const imported = nodes
    .filter(
      ({ type, source }) =>
        type === 'ImportDeclaration' && String((source as SyntaxNode).value).startsWith('node:'),
    )
    .flatMap(({ specifiers }) => (specifiers as SyntaxNode[]).map(({ local }) => nameOf(local)));
  const builtIns = new Set(['node:', ...nodeGlobals, ...imported]);
  const isBuiltIn = (path: string) =>
    builtIns.has(path.split('.')[0] ?? '') && !writable.test(path);
  for (const { type, id, init } of nodes)
    if (type === 'VariableDeclarator' && nameOf(id) && isBuiltIn(pathOf(init)))
      builtIns.add(nameOf(id));
  const isPatch = ({ type, left, callee, arguments: given }: SyntaxNode): boolean =>
    type === 'AssignmentExpression'
      ? pathOf(left).includes('.') && isBuiltIn(pathOf(left))
      : type === 'CallExpression' &&
        definers.test(nameOf(callee)) &&
        isBuiltIn(pathOf((given as unknown[])[0]));
  return nodes.filter(isPatch).map(sourceOf(text));
}

describe('the build', () => {
  const ownCode = 'tools/scripts/build-package.ts';

  test('has no plugin and replaces no text where it bundles other packages', () => {
    const scripts = ourFiles('tools/scripts').filter(
      (path) => path.startsWith('tools/scripts/build') && path !== ownCode,
    );
    expect(findings(scripts, textEdits)).toEqual([]);
  });

  test('keeps every package external where it edits our own code', () => {
    const text = textOf(ownCode);
    const externals = nodesOf(text).filter(({ key }) => nameOf(key) === 'external');
    expect(externals.map(sourceOf(text))).toEqual(['external: isPackage']);
  });

  test.each([
    'rolldown({ plugins: [trim] });',
    'write({ plugins });',
    "read(file).replace(/a/, 'b');",
    "code.replaceAll('a', 'b');",
  ])('may not contain %s', (text) => expect(textEdits(text)).toHaveLength(1));
});

describe('product code', () => {
  const product = ['src', 'functions', 'appengine']
    .flatMap((folder) => ourFiles(folder))
    .filter((path) => path.endsWith('.ts'));

  test('sets V8 flags only in the emulator’s command', () => {
    expect(product.filter((path) => v8Flags(textOf(path)).length > 0)).toEqual([
      expect.stringMatching(/^src\/cli\/.*idle-memory\.ts$/),
    ]);
    const importers = product.filter((path) => /idle-memory\.ts'/.test(textOf(path)));
    expect(importers).toEqual([expect.stringMatching(/^src\/cli\/.*emulator/)]);
  });

  test('replaces no member of Node’s built-ins', () => {
    expect(findings(product, builtInPatches)).toEqual([
      // Allowed, because this line adds the package's own symbols to the global object, and
      // replaces nothing.
      'src/runtime/local/across-copies.ts: holder[ownSymbol] ??= create()',
    ]);
  });

  test.each([
    'process.emit = emit;',
    'const events: EventEmitter = process; events.emit = emit;',
    "import domain from 'node:domain'; domain.create = create;",
    "import { EventEmitter } from 'node:events'; const emitters = EventEmitter as unknown as Patched; emitters.init = init;",
    "import * as http from 'node:http'; (http.Server.prototype as Patched).listen = listen;",
    "process.getBuiltinModule('node:fs').readFile = read;",
    "Object.defineProperty(globalThis, 'fetch', { value });",
    'Promise.prototype.then = then;',
  ])('may not contain %s', (text) => expect(builtInPatches(text)).toHaveLength(1));

  test.each([
    'process.exitCode = 1;',
    'const seen = new Map(); seen.size2 = 1;',
    'Object.assign(options, process.env);',
  ])('may contain %s', (text) => expect(builtInPatches(text)).toEqual([]));
});
