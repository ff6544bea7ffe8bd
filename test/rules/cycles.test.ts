import { posix } from 'node:path';
import { describe, expect, test } from 'vitest';
import { importsOf, nonEmpty, ourFiles, textOf } from './source.ts';

/** Source text by path. */
type Sources = Readonly<Record<string, string>>;
/** One import between two nodes, which are files or folders. */
type Edge = { readonly from: string; readonly to: string; readonly label: string };

const byFile = (path: string) => path;
/**
 * Every directory is a node of its own, so a folder and its subfolder may not import each other
 * either. The stream engine and the Postgres backend each count as one node, because their entry
 * files stand beside the types that their subfolders share.
 */
const byFolder = (path: string) =>
  /^src\/shared\/(fifo(?!\/(batch|directives)\/)|backends\/postgres)/.exec(path)?.[0] ??
  posix.dirname(path);

/**
 * The imports that form a shortest cycle, or none. Type imports, lazy imports and re-exports all
 * count.
 */
function shortestCycle(sources: Sources, nodeOf: (path: string) => string): readonly string[] {
  const edges = Object.entries(sources)
    .flatMap(([path, text]) => importsOf(path, text).map(({ target }) => ({ path, target })))
    .filter(({ target }) => Object.hasOwn(sources, target))
    .map(
      ({ path, target }): Edge => ({
        from: nodeOf(path),
        to: nodeOf(target),
        label: `${path} imports ${target}`,
      }),
    )
    .filter(({ from, to }) => from !== to);
  const graph = Map.groupBy(edges, ({ from }) => from);
  const cycles = [...graph.keys()]
    .map((node) => cycleThrough(node, graph))
    .filter((cycle) => cycle !== undefined);
  return cycles.toSorted((left, right) => left.length - right.length)[0] ?? [];
}

/** Breadth-first, so the first path back to `start` is a shortest one. */
function cycleThrough(
  start: string,
  graph: ReadonlyMap<string, readonly Edge[]>,
): readonly string[] | undefined {
  const paths = new Map<string, readonly string[]>([[start, []]]);
  for (const [node, path] of paths) {
    for (const { to, label } of graph.get(node) ?? []) {
      if (to === start) return [...path, label];
      if (!paths.has(to)) paths.set(to, [...path, label]);
    }
  }
  return undefined;
}

describe('the product has no import cycle', () => {
  const files = ['src', 'functions', 'appengine', 'demo', 'tools/scripts/servers'].flatMap((root) =>
    nonEmpty(ourFiles(root).filter((path) => path.endsWith('.ts'))),
  );
  const sources = Object.fromEntries(files.map((path) => [path, textOf(path)]));

  test('between files', () => {
    expect(shortestCycle(sources, byFile)).toEqual([]);
  });

  test('between folders', () => {
    expect(shortestCycle(sources, byFolder)).toEqual([]);
  });
});

describe('the cycle rule', () => {
  test.each([
    ['a value import', "import { a } from './a.ts';"],
    ['a type import', "import type { A } from './a.ts';"],
    ['an inline type import', "type A = import('./a.ts').A;"],
    ['a lazy import', "const load = () => import('./a.ts');"],
    ['a re-export', "export type * from './a.ts';"],
  ])('finds a cycle that is closed by %s', (_, text) => {
    expect(shortestCycle({ 'a.ts': "import './b.ts';", 'b.ts': text }, byFile)).toEqual([
      'a.ts imports b.ts',
      'b.ts imports a.ts',
    ]);
  });

  test('finds a cycle between a folder and its subfolder whose files form none', () => {
    const sources = {
      'x/main.ts': "import './y/part.ts';",
      'x/y/part.ts': "import '../util.ts';",
      'x/util.ts': '',
    };
    expect(shortestCycle(sources, byFile)).toEqual([]);
    expect(shortestCycle(sources, byFolder)).toEqual([
      'x/main.ts imports x/y/part.ts',
      'x/y/part.ts imports x/util.ts',
    ]);
  });

  test('reports the shortest of several cycles', () => {
    const sources = {
      'a.ts': "import './b.ts';",
      'b.ts': "import './c.ts';",
      'c.ts': "import './a.ts'; import './b.ts';",
    };
    expect(shortestCycle(sources, byFile)).toEqual(['b.ts imports c.ts', 'c.ts imports b.ts']);
  });

  test('accepts two paths to one file', () => {
    const sources = {
      'a.ts': "import './b.ts'; import './c.ts';",
      'b.ts': "import './c.ts';",
      'c.ts': '',
    };
    expect(shortestCycle(sources, byFile)).toEqual([]);
  });
});
