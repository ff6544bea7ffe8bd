import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { textOf } from '../../rules/source.ts';
import { declaredNames } from '../rules/environment.ts';
import { type Definitions, endlessIn } from '../rules/indexes.ts';
import { lintRules } from './lint.ts';
import { expressionsIn, labelledIn, readTree, type Tree, textsIn } from './tree.ts';
import { nameless, untested } from './untested.ts';

/** Checks a folder of HCL against this project's conventions, which `terraform validate` does not know. */
export async function lintFindings(root: string): Promise<readonly string[]> {
  const tree = await readTree(root);
  return [
    ...tree.modules.flatMap((module) =>
      lintRules.flatMap(({ findings }) => findings(module, tree)),
    ),
    ...undeclaredVariables(tree),
    ...untested(tree),
    ...nameless(tree),
    ...unknownEnvironmentNames(tree),
    ...collectionsWithoutTtl(root),
  ];
}

/**
 * Checks the tree's `firestore.indexes.json` for missing TTLs. A tree without that file takes its
 * definitions from elsewhere, and is skipped.
 */
function collectionsWithoutTtl(root: string): readonly string[] {
  const file = 'firestore.indexes.json';
  if (!existsSync(join(root, file))) return [];
  const definitions = JSON.parse(readFileSync(join(root, file), 'utf8')) as Definitions;
  return endlessIn(definitions).map((reason) => `${file}: ${reason}`);
}

function undeclaredVariables({ modules, tests, examples }: Tree): readonly string[] {
  const of = (folder: string) => {
    const module = modules.find((other) => other.folder === folder);
    return module ? new Set(labelledIn(module, 'variable').map(({ name }) => name)) : undefined;
  };
  const missing = (path: string, folder: string, names: readonly string[]) => {
    const known = of(folder);
    return known
      ? names
          .filter((name) => !known.has(name))
          .map((name) => `${path}: there is no variable ${name}`)
      : [];
  };
  const folderOf = (path: string) => path.replace(/(^|\/)(tests\/)?[^/]+$/, '') || '.';
  const blocks = (value: unknown): readonly Record<string, unknown>[] =>
    Array.isArray(value) ? value : [];
  return [
    ...examples.flatMap(({ path, configuration }) =>
      missing(path, folderOf(path), Object.keys(configuration)),
    ),
    ...tests.flatMap(({ path, configuration }) => {
      const runs = Object.values((configuration.run ?? {}) as Record<string, unknown>).flatMap(
        blocks,
      );
      // Skip runs that test another module, because they set that module's variables.
      const own = runs.filter((run) => !('module' in run)).flatMap((run) => blocks(run.variables));
      return missing(
        path,
        folderOf(path),
        [...blocks(configuration.variables), ...own].flatMap(Object.keys),
      );
    }),
  ];
}

/** Matches an upper-case key, `NAME = …`, in an object inside an expression. */
const given = /(?<![\w."$])([A-Z][A-Z0-9]*_[A-Z0-9_]+|[A-Z]{4,})\s*=(?![=>])/g;

/** The shop's services have variables of their own, which its README lists. */
const isShopSetting = (path: string, name: string) =>
  path.startsWith('examples/shop/') && textOf('examples/shop/README.md').includes(`\`${name}\``);

function unknownEnvironmentNames({ modules }: Tree): readonly string[] {
  const names = modules.flatMap(({ files }) =>
    files.flatMap(({ path, configuration }) =>
      [
        ...textsIn(configuration).filter(
          (text) => /^[A-Z][A-Z0-9_]{3,}$/.test(text) && isKey(configuration, text),
        ),
        ...textsIn(configuration)
          .flatMap(expressionsIn)
          .flatMap((expression) => [...expression.matchAll(given)].map(([, name = '']) => name)),
      ].map((name) => ({ path, name })),
    ),
  );
  return [
    ...new Set(
      names
        .filter(({ name }) => !declaredNames.has(name))
        .filter(({ path, name }) => !isShopSetting(path, name))
        .map(({ path, name }) => `${path}: no deployable reads ${name}`),
    ),
  ];
}

/** Whether the text occurs as an object key at any depth of the value. */
function isKey(value: unknown, text: string): boolean {
  if (Array.isArray(value)) return value.some((inner) => isKey(inner, text));
  if (value === null || typeof value !== 'object') return false;
  return Object.hasOwn(value, text) || Object.values(value).some((inner) => isKey(inner, text));
}
