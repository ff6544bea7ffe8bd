import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { textOf } from '../../../src/shared/core/errors.ts';
import type { Edit } from './mutations.ts';
import { type Protection, type Site, sitesOf } from './protection.ts';
import {
  childrenOf,
  outermost,
  parse,
  parseFragment,
  type SyntaxNode,
  variablesIn,
} from './syntax.ts';

/** Source texts by absolute path. */
export type Sources = ReadonlyMap<string, string>;

export type Marker = {
  readonly name: string;
  readonly path: string;
  readonly source: string;
  readonly offset: number;
};

const prefix = '// Protection:';

const productFolders = ['src', 'functions'].map((name) =>
  join(import.meta.dirname, '../../..', name),
);

/** Reads the TypeScript files under some folders that contain a marker. */
export function readMarkedSources(folders: readonly string[] = productFolders): Sources {
  return new Map(
    folders
      .flatMap((folder) =>
        readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((file) =>
          join(folder, file),
        ),
      )
      .filter((path) => path.endsWith('.ts'))
      .map((path) => [path, readFileSync(path, 'utf8')] as const)
      .filter(([, source]) => source.includes(prefix)),
  );
}

export const markersIn = (sources: Sources): readonly Marker[] =>
  [...sources].flatMap(([path, source]) =>
    [...source.matchAll(new RegExp(`${prefix} *(.*?)\\.?$`, 'gm'))].map(
      ({ 1: name = '', index }) => ({
        name,
        path,
        source,
        offset: index,
      }),
    ),
  );

/** The node that follows a comment within the same parent. */
function nodeAfter(siblings: readonly SyntaxNode[], offset: number): SyntaxNode {
  const [next] = siblings.filter(({ end }) => end > offset).toSorted((a, b) => a.start - b.start);
  if (!next) throw new Error('no code follows the marker');
  return next.start > offset ? next : nodeAfter(childrenOf(next), offset);
}

/**
 * A template with an outdated variable name would throw at run time, and that failure would be
 * mistaken for the planted bug.
 */
function checkVariables(template: string, statements: readonly SyntaxNode[], offset: number): void {
  const fragment = parseFragment(template);
  const parameters = outermost(fragment, ({ type }) => type.includes('Function')).flatMap(
    ({ params }) => childrenOf({ params }),
  );
  const surrounding = statements.filter(
    ({ type, start, end }) => type === 'ImportDeclaration' || (start <= offset && offset < end),
  );
  const known = new Set(
    [...parameters, ...surrounding].flatMap(variablesIn).map(({ name }) => name),
  );
  for (const name of variablesIn(fragment).map((variable) => String(variable.name)))
    if (!name.startsWith('$') && !known.has(name) && !(name in globalThis))
      throw new Error(`the surrounding code has no \`${name}\``);
}

/** The code that replaces a range of a file. */
type Replacement = {
  readonly path: string;
  readonly start: number;
  readonly end: number;
  readonly code: string;
  readonly isStatement: boolean;
};

const codeOf = (source: string, { node, template, captures }: Edit): string =>
  template.replaceAll(/\$\w+/g, (name) => {
    const captured = name === '$0' ? node : captures?.[name];
    if (!captured) throw new Error(`the pattern does not capture ${name}`);
    return `(${source.slice(captured.start, captured.end)})`;
  });

function applied({ path, start, end, code }: Replacement, sources: Sources): string {
  const source = sources.get(path) ?? '';
  return source.slice(0, start) + code + source.slice(end);
}

/** @throws Error if the marker is missing, or the bug does not fit the code after it */
export function replacementOf({ name, bug }: Site, sources: Sources): Replacement {
  const markers = markersIn(sources).filter((marker) => marker.name === name);
  if (!markers[0] || markers.length > 1)
    throw new Error(`expected one comment "${prefix} ${name}.", found ${markers.length}`);
  const { path, source, offset } = markers[0];
  try {
    const statements = parse(source);
    const edit = bug(nodeAfter(statements, offset));
    checkVariables(edit.template, statements, edit.node.start);
    const { start, end, type } = edit.node;
    const isStatement = type.endsWith('Statement');
    const code = isStatement ? codeOf(source, edit) : `(${codeOf(source, edit)})`;
    const replacement = { path, start, end, code, isStatement };
    parse(applied(replacement, sources));
    return replacement;
  } catch (cause) {
    throw new Error(
      `cannot remove "${name}" from ${path}: ${textOf(cause)}. Move the marker, or update its bug in tools/simulate/`,
      { cause },
    );
  }
}

/** Removes a protection in memory. @returns the files that change */
export function plant(protection: Protection, sources: Sources): Sources {
  const changed = new Map<string, string>();
  for (const site of sitesOf(protection)) {
    const current = new Map([...sources, ...changed]);
    const replacement = replacementOf(site, current);
    changed.set(replacement.path, applied(replacement, current));
  }
  return changed;
}
