import { posix } from 'node:path';

/** The current code. All paths start at the root of the repository. */
export type CurrentCode = {
  /** The names that each module exports. */
  readonly exports: ReadonlyMap<string, ReadonlySet<string>>;
  /** The current path of each file that has moved. */
  readonly moves: ReadonlyMap<string, string>;
  /** The current source of each released entry of the package, or undefined if it is gone. */
  readonly entries: ReadonlyMap<string, string | undefined>;
  /** Whether imports of a module must stay as they are. */
  readonly isFixed: (path: string) => boolean;
};

const declaration = /^export (?:async |abstract )?(?:function\*?|const|let|class) (\w+)/gm;
const exportList = /^export (?:const )?\{([^}]*)\}/gm;
const reference = /(?:^(import|export) \{([^}]*)\} from )?'(\.\.?\/[^'\n]+)'/gm;

const valuesIn = (list: string): string[] =>
  list
    .split(',')
    .map((member) => member.trim())
    .filter((member) => member !== '' && !member.startsWith('type '));

/** The values that a module exports by name. */
export const exportedNames = (text: string): Set<string> =>
  new Set([
    ...[...text.matchAll(declaration)].map(([, name = '']) => name),
    ...[...text.matchAll(exportList)].flatMap(([, list = '']) =>
      valuesIn(list).map((member) => member.replace(/.* as /, '')),
    ),
  ]);

/** Pairs the sources of the entries that have the same name in two versions of `package.json`. */
export function entriesOf(released: string, current: string): CurrentCode['entries'] {
  const sourcesOf = (manifest: string) =>
    new Map(
      Object.entries<{ source?: string }>(JSON.parse(manifest).exports).flatMap(
        ([name, { source }]) => (source ? [[name, posix.normalize(source)] as const] : []),
      ),
    );
  const sources = sourcesOf(current);
  return new Map([...sourcesOf(released)].map(([name, source]) => [source, sources.get(name)]));
}

type Read = (path: string) => string;

function valuesOfEntry(path: string, read: Read): string[] {
  const text = read(path);
  const passedOn = [...text.matchAll(/^export \* from '(\.[^']+)'/gm)].flatMap(([, from = '']) =>
    valuesOfEntry(posix.join(posix.dirname(path), from), read),
  );
  return [...exportedNames(text), ...passedOn];
}

/** The values that have left an entry. Many tests would not notice, because they import a value's own module. */
export const lostExports = (entries: CurrentCode['entries'], released: Read, current: Read) =>
  [...entries].flatMap(([path, successor]) => {
    if (!successor) return [`The package no longer has the entry ${path}.`];
    const kept = valuesOfEntry(successor, current);
    return valuesOfEntry(path, released)
      .filter((name) => !kept.includes(name))
      .map((name) => `${successor} no longer exports ${name}.`);
  });

/** Among the modules that export a name, the module whose path is most similar to `near`. */
export function moduleOf(name: string, near: string, code: CurrentCode): string | undefined {
  if (code.exports.get(near)?.has(name)) return near;
  const parts = near.split('/');
  const likeness = (path: string) => path.split('/').filter((part) => parts.includes(part)).length;
  return [...code.exports]
    .flatMap(([path, names]) => (names.has(name) ? [path] : []))
    .sort((a, b) => likeness(b) - likeness(a))[0];
}

/**
 * Points the relative paths of a released file at the current code, and keeps its line numbers.
 * A name that no module exports is left out, so that only the tests which use it fail.
 */
export function adaptImports(file: string, text: string, code: CurrentCode) {
  const folder = posix.dirname(file);
  const quoted = (path: string) => `'${posix.relative(folder, path).replace(/^(?!\.)/, './')}'`;
  const missing: string[] = [];
  const adapted = text.replace(
    reference,
    (whole, keyword: string | undefined, list: string, specifier: string) => {
      const released = posix.join(folder, specifier);
      if (code.isFixed(released)) return whole;
      // A name that an entry of the package no longer exports is a break. Importing the name from
      // another module would hide that break.
      if (code.entries.has(released))
        return whole.replace(`'${specifier}'`, quoted(code.entries.get(released) ?? released));
      const moved = code.moves.get(released);
      if (keyword === undefined) return moved ? quoted(moved) : whole;
      const statements = valuesIn(list).flatMap((member) => {
        const name = member.replace(/ as .*/, '');
        const module = moduleOf(name, moved ?? released, code);
        if (module) return [`${keyword} { ${member} } from ${quoted(module)}`];
        missing.push(`${name} of ${released}`);
        return [];
      });
      return statements.join('; ') + whole.replace(/[^\n]/g, '');
    },
  );
  return { text: adapted, missing };
}
