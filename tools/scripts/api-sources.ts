import { posix } from 'node:path';
import { nameOf, nodesOf, type SyntaxNode, textOf } from '../../test/rules/source.ts';

/** A declaration in a source file. */
export type Declaration = {
  readonly name: string;
  readonly file: string;
  /** The whole statement, or the declarator of a `const`. */
  readonly node: SyntaxNode;
  /** The overload signatures of a function, if it has any. */
  readonly overloads: readonly SyntaxNode[];
  /** The docstring, or that of each overload, last first. */
  readonly docs: readonly string[];
};

type Place = { readonly file: string; readonly name: string };
type Source = {
  readonly declared: ReadonlyMap<string, Declaration>;
  /** The origin of each name that is imported, re-exported or renamed. */
  readonly places: ReadonlyMap<string, Place>;
  readonly exported: ReadonlySet<string>;
  /** The files of `export *`. */
  readonly stars: readonly string[];
};

export const listOf = (value: unknown): readonly SyntaxNode[] =>
  Array.isArray(value) ? value : [];
export const startOf = (node: unknown): number => Number((node as SyntaxNode).start);
export const endOf = (node: unknown): number => Number((node as SyntaxNode).end);

export const isType = ({ node }: Declaration): boolean =>
  /^TS(TypeAlias|Interface)Declaration$/.test(node.type);
export const idOf = ({ file, name }: Declaration): string => `${file} ${name}`;

/** The docstring at the end of a piece of source text, without its comment markers. */
export const docstringEnding = (text: string): string =>
  (/\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\s*$/.exec(text)?.[1] ?? '').replace(/^ *\* ?/gm, '').trim();

const sources = new Map<string, Source>();

function sourceOf(file: string): Source {
  const known = sources.get(file);
  if (known) return known;
  const text = textOf(file);
  const [declared, places, exported] = [
    new Map<string, Declaration>(),
    new Map<string, Place>(),
    new Set<string>(),
  ];
  const stars: string[] = [];
  let before = 0;
  for (const statement of listOf(nodesOf(text)[0]?.body)) {
    const above = text.slice(before, startOf(statement));
    before = endOf(statement);
    const from = (statement.source as SyntaxNode | null | undefined)?.value;
    const target =
      typeof from === 'string' && from.startsWith('.')
        ? posix.join(posix.dirname(file), from)
        : undefined;
    if (from !== undefined && target === undefined) continue;
    if (statement.type === 'ExportAllDeclaration' && target) stars.push(target);
    for (const specifier of listOf(statement.specifiers)) {
      const isImport = statement.type === 'ImportDeclaration';
      const [name, there] = (
        isImport ? [specifier.local, specifier.imported] : [specifier.exported, specifier.local]
      ).map(nameOf);
      if (name === undefined || there === undefined) continue;
      // A name that is imported and then exported unchanged keeps the origin of its import.
      if (target !== undefined || name !== there)
        places.set(name, { file: target ?? file, name: there });
      if (!isImport) exported.add(name);
    }
    const node = (statement.declaration as SyntaxNode | null | undefined) ?? statement;
    const doc = docstringEnding(above);
    for (const each of node.type === 'VariableDeclaration' ? listOf(node.declarations) : [node]) {
      const name = nameOf(each.id);
      if (name === '') continue;
      const earlier = declared.get(name);
      const overloads = [
        ...(earlier?.overloads ?? []),
        ...(each.type === 'TSDeclareFunction' ? [each] : []),
      ];
      declared.set(name, {
        name,
        file,
        node: each,
        overloads,
        docs: [doc, ...(earlier?.docs ?? [])],
      });
      if (statement.type === 'ExportNamedDeclaration') exported.add(name);
    }
  }
  const source = { declared, places, exported, stars };
  sources.set(file, source);
  return source;
}

/**
 * Where a name that a file uses or exports is declared; `undefined` if it is from another package.
 */
export function declarationOf(file: string, name: string): Declaration | undefined {
  const { declared, places, stars } = sourceOf(file);
  const own = declared.get(name);
  if (own) return own;
  const place = places.get(name);
  if (place) return declarationOf(place.file, place.name);
  for (const star of stars) {
    const found = exportsOf(star).some((each) => each.name === name) && declarationOf(star, name);
    if (found) return found;
  }
  return undefined;
}

/** Everything that a file exports, in its order. */
export function exportsOf(file: string): readonly Declaration[] {
  const { exported, stars } = sourceOf(file);
  const own = [...exported].flatMap((name) => declarationOf(file, name) ?? []);
  return [...own, ...stars.flatMap(exportsOf)];
}
