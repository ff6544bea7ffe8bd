import { describe, expect, test } from 'vitest';
import { nameOf, nodesOf, ourFiles, type SyntaxNode, textOf } from './source.ts';

/** The names that a file exports, including re-exports and types. */
function exportsOf(path: string): string[] {
  return nodesOf(textOf(path)).flatMap((node) => {
    if (node.type !== 'ExportNamedDeclaration') return [];
    const { declaration, specifiers } = node as SyntaxNode & {
      readonly declaration?: SyntaxNode;
      readonly specifiers: SyntaxNode[];
    };
    if (!declaration) return specifiers.map(({ exported }) => nameOf(exported));
    const declared =
      declaration.type === 'VariableDeclaration'
        ? (declaration.declarations as SyntaxNode[])
        : [declaration];
    return declared.map(({ id }) => nameOf(id));
  });
}

const entryOf = (path: string) =>
  `pubsub-toolkit${path.replace(/^src\/entry/, '').replace(/(\/index)?\.ts$/, '')}`;
const ports = exportsOf('src/shared/core/ports.ts');
const entries = new Map(
  ourFiles('src/entry').map((path) => [
    entryOf(path),
    new Set([...exportsOf(path), ...(path.endsWith('index.ts') ? ports : [])]),
  ]),
);
entries.set('pubsub-toolkit/testing', new Set(ourFiles('src/testing').flatMap(exportsOf)));
const importable = new Set([...entries.values()].flatMap((names) => [...names]));
const inner = new Set(
  [...ourFiles('src/shared'), ...ourFiles('src/low-level')]
    .flatMap(exportsOf)
    .filter((name) => !importable.has(name)),
);

/** The code in a document, inline or in blocks. */
const codeOf = (page: string) =>
  [...page.matchAll(/```[\s\S]*?```|`[^`\n]+`/g)].map(([code]) => code);
const wordsOf = (code: string) => code.match(/(?<![.\w-])[A-Za-z]\w*(?![\w-])/g) ?? [];
/** A table of what a release has removed must name exports that remain as internal code. */
const removalTables = /^\| Removed\b.*\n(?:\|.*\n)+/gm;
const missingIn = (page: string) =>
  codeOf(page.replace(removalTables, '')).flatMap((code) =>
    wordsOf(code).filter((word) => inner.has(word) && /[a-z][A-Z]/.test(word)),
  );
const wrongImports = (page: string) =>
  [...page.matchAll(/import (?:type )?\{([^}]*)\} from '(pubsub-toolkit[\w/-]*)'/g)].flatMap(
    ([, names = '', entry = '']) =>
      names
        .split(',')
        .map((name) => name.replace(/\btype\b| as .*/g, '').trim())
        .filter((name) => name !== '' && !entries.get(entry)?.has(name))
        .map((name) => `${name} of ${entry}`),
  );

/** The API pages are generated from the source, and also show types that cannot be imported. */
const apiPages = ['docs/reference/api.md', 'docs/reference/low-level-api.md'];
const pages = [
  'README.md',
  'CHANGELOG.md',
  'terraform/README.md',
  ...ourFiles('docs').filter((path) => !apiPages.includes(path)),
];

describe('names in documents', () => {
  test.each(pages)('%s shows no function or type in code that cannot be imported', (page) => {
    expect([...new Set(missingIn(textOf(page)))]).toEqual([]);
    expect(wrongImports(textOf(page))).toEqual([]);
  });

  test('the rule flags internal names and imports from the wrong entry point', () => {
    expect(inner.has('createRunner')).toBe(true);
    expect(missingIn('Call `createRunner(parts)`, or createJoining.')).toEqual(['createRunner']);
    expect(missingIn('```ts\nconst run = createRunner(parts);\n```')).toEqual(['createRunner']);
    expect(missingIn('| Removed |\n|---|\n| `dueOf` |\n\n`createRunner`')).toEqual([
      'createRunner',
    ]);
    expect(missingIn('`createDedup`, `run.createRunner`')).toEqual([]);
    expect(wrongImports("import { createDedup, type Verdict } from 'pubsub-toolkit';")).toEqual([]);
    expect(wrongImports("import { createDedup, startPull } from 'pubsub-toolkit/pull';")).toEqual([
      'createDedup of pubsub-toolkit/pull',
    ]);
  });
});
