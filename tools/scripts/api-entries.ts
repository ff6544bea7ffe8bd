import { textOf } from '../../test/rules/source.ts';
import { type Declaration, exportsOf, idOf } from './api-sources.ts';

const manifest = JSON.parse(textOf('package.json')) as {
  exports: Record<string, { source?: string }>;
};

/** Each entry point of the package, with its exports. */
export const entries = Object.entries(manifest.exports).flatMap(([path, { source }]) =>
  source ? [{ name: `pubsub-toolkit${path.slice(1)}`, exported: exportsOf(source.slice(2)) }] : [],
);

const exportedIds = new Set(entries.flatMap(({ exported }) => exported.map(idOf)));

export const isExported = (declaration: Declaration): boolean => exportedIds.has(idOf(declaration));

/** @throws Error if the entry point has no such export */
export function exportOf(entry: string, name: string): Declaration {
  const found = entries
    .find((each) => each.name === entry)
    ?.exported.find((each) => each.name === name);
  if (!found) throw new Error(`${entry} does not export ${name}`);
  return found;
}
