import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { parseAst } from 'rolldown/parseAst';

export const root = dirname(dirname(import.meta.dirname));

const notOurs = new Set(['node_modules', 'dist']);

/**
 * Returns the items that a rule checks.
 * @throws Error if there are none, since the rule would then check nothing
 */
export function nonEmpty<Item>(items: readonly Item[]): readonly Item[] {
  if (items.length === 0)
    throw new Error('a rule is applied to an empty set, so it checks nothing');
  return items;
}

function filesIn(folder: string): readonly string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name);
    if (entry.isFile()) return [path];
    return entry.isDirectory() && !entry.name.startsWith('.') && !notOurs.has(entry.name)
      ? filesIn(path)
      : [];
  });
}

/**
 * The paths of the project's own files, relative to the repository root and with `/` separators.
 * @throws Error if the folder is missing or empty
 */
export const ourFiles = (folder = ''): readonly string[] => nonEmpty(filesIn(folder));

export const textOf = (path: string): string => readFileSync(join(root, path), 'utf8');

export type SyntaxNode = { readonly type: string; readonly [field: string]: unknown };

const isNode = (value: unknown): value is SyntaxNode =>
  typeof value === 'object' && value !== null && 'type' in value;

/** Many rules read the same files, and parsing takes most of their time. */
const nodesByText = new Map<string, readonly SyntaxNode[]>();

/** Every node of a TypeScript text, outermost first. */
export function nodesOf(text: string): readonly SyntaxNode[] {
  const cached = nodesByText.get(text);
  if (cached) return cached;
  const nodes: SyntaxNode[] = [];
  const visit = (value: unknown): void => {
    if (isNode(value)) nodes.push(value);
    if (isNode(value) || Array.isArray(value))
      for (const child of Object.values(value)) visit(child);
  };
  visit(parseAst(text, { lang: 'ts' }));
  nodesByText.set(text, nodes);
  return nodes;
}

/**
 * The name of an expression: `Date.now` for a member access, `setTimeout` for an identifier, and
 * `''` for anything else.
 */
export function nameOf(node: unknown): string {
  if (!isNode(node)) return '';
  if (node.type === 'Identifier') return String(node.name);
  if (node.type !== 'MemberExpression') return '';
  const property = node.computed
    ? (node.property as SyntaxNode).value
    : (node.property as SyntaxNode).name;
  return `${nameOf(node.object)}.${property}`;
}

export type Import = {
  /** A path of `ourFiles`, or the name of a package. */
  readonly target: string;
  /**
   * Whether type stripping removes the import. Node keeps `import { type A } from 'b'` as an import
   * of `b`.
   */
  readonly typeOnly: boolean;
  /** Whether this is a dynamic `import()`. */
  readonly isDeferred: boolean;
};

/** Everything that a file imports or re-exports. */
export function importsOf(path: string, text = textOf(path)): readonly Import[] {
  return nodesOf(text).flatMap((node): Import[] => {
    const source =
      isNode(node.source) && node.source.type === 'Literal' ? node.source.value : undefined;
    if (typeof source !== 'string') return [];
    const typeOnly =
      node.importKind === 'type' || node.exportKind === 'type' || node.type === 'TSImportType';
    const target = source.startsWith('.')
      ? posix.join(posix.dirname(path), source)
      : packageOf(source);
    return [{ target, typeOnly, isDeferred: node.type === 'ImportExpression' }];
  });
}

/**
 * The package of an import path: `@google-cloud/pubsub` for `@google-cloud/pubsub/build/x`. A
 * `node:` path is returned unchanged.
 */
const packageOf = (source: string): string => {
  const parts = source.split('/');
  return source.startsWith('node:')
    ? source
    : parts.slice(0, source.startsWith('@') ? 2 : 1).join('/');
};
