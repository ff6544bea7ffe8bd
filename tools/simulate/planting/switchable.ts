import { replacementOf, type Sources } from './plant.ts';
import { type Protection, sitesOf } from './protection.ts';

/**
 * Plants many bugs at once, so that one thread can try them in turn without loading the toolkit
 * again. Each bug acts only while the global variable `removedProtection` has its name. A bug in
 * code that runs while its module loads cannot be switched on later.
 * @returns the files that change
 */
export function plantSwitchable(protections: readonly Protection[], sources: Sources): Sources {
  const replacements = protections.flatMap((protection) =>
    sitesOf(protection).map((site) => ({ name: protection.name, ...replacementOf(site, sources) })),
  );
  const changed = new Map<string, string>();
  // Inner nodes come first, so that the condition of an outer node encloses theirs.
  replacements.sort((a, b) => a.end - a.start - (b.end - b.start));
  for (const [path, inFile] of Map.groupBy(replacements, ({ path }) => path)) {
    // Text is attached to the first and last character of a node, which keeps all offsets valid.
    const characters = (sources.get(path) ?? '').split('');
    for (const { name, start, end, code, isStatement } of inFile) {
      const isOn = `globalThis.removedProtection === ${JSON.stringify(name)}`;
      const [before, after] = isStatement
        ? [`{ if (${isOn}) { ${code} } else `, ' }']
        : [`(${isOn} ? ${code} : (`, '))'];
      characters[start] = before + characters[start];
      characters[end - 1] += after;
    }
    changed.set(path, characters.join(''));
  }
  return changed;
}
