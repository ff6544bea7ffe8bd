import { registerHooks } from 'node:module';
import { pathToFileURL } from 'node:url';

/** Makes later imports of these files load the given source texts. */
export function loadInstead(sources: Iterable<readonly [path: string, source: string]>): void {
  for (const [path, source] of sources) {
    const { href } = pathToFileURL(path);
    registerHooks({
      load: (url, context, nextLoad) =>
        url === href
          ? { format: 'module-typescript', shortCircuit: true, source }
          : nextLoad(url, context),
    });
  }
}
