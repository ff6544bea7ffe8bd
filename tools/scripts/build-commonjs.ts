import { isAbsolute, join } from 'node:path';
import { rolldown } from 'rolldown';

/** Dependencies that have no CommonJS build. They are bundled unmodified. */
const esmOnly = /^(@exodus\/bytes|canonicalize|parse-duration-ms|strip-json-comments)(\/|$)/;

/**
 * Converts the built library to CommonJS, for loaders that can neither require nor import an ES
 * module, such as Jest with its default settings. Node and bundlers use the ES modules for
 * `require` too.
 * @param entries the paths of the entry points in `dist`, without an extension
 * @param check code that runs first in each entry point
 * @returns the input files of the build
 */
export async function buildCommonJs(
  root: string,
  dist: string,
  entries: readonly string[],
  check: string,
): Promise<readonly string[]> {
  const built = await rolldown({
    input: Object.fromEntries(entries.map((name) => [name, join(dist, `${name}.js`)])),
    // Keeps the name of the temporary folder out of the output.
    cwd: dist,
    platform: 'node',
    // The bundle of Express is CommonJS already, and is in the folder of the chunks.
    external: (id) =>
      id.endsWith('/express-bundle.cjs') ||
      (!id.startsWith('.') && !isAbsolute(id) && !esmOnly.test(id)),
    makeAbsoluteExternalsRelative: false,
    resolve: { modules: [join(root, 'node_modules')] },
  });
  const { output } = await built.write({
    dir: dist,
    format: 'cjs',
    entryFileNames: '[name].cjs',
    chunkFileNames: 'src/chunks/[name].cjs',
    dynamicImportInCjs: false,
    strict: true,
    intro: ({ isEntry }) => (isEntry ? `{\n${check}}` : ''),
    minify: false,
    minifyInternalExports: false,
    comments: false,
  });
  await built.close();
  return output.flatMap((chunk) => (chunk.type === 'chunk' ? chunk.moduleIds : []));
}
