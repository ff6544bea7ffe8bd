import { execFileSync } from 'node:child_process';
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Plugin, type RenderedChunk, rolldown } from 'rolldown';
import { buildCommonJs } from './build-commonjs.ts';
import { buildExpress } from './build-express.ts';
import { noticesOf } from './build-notices.ts';

/** Whether an import refers to a package or a Node module, and not to a file of this project. */
export const isPackage = (id: string): boolean => !id.startsWith('.') && !id.startsWith('/');

const libraryGroup = {
  name: 'library',
  test: (path: string) =>
    /\/src\/(shared\/(core|dedup|delay|fifo|outbox|backends\/transports)\/|runtime\/local\/across-copies|low-level\/(sequencer|publisher)|operator\/streams\/commands)/.test(
      path,
    ) &&
    // These modules are excluded: they load other packages, or only `connect` needs them.
    !/\/src\/shared\/(core\/schemas|dedup\/keys|fifo\/(batch|replay|directives))\//.test(path),
};

type Manifest = {
  readonly engines: { readonly node: string };
  readonly exports: Readonly<Record<string, { readonly source: string; readonly default: string }>>;
};

/**
 * Writes the library and CLI into `dist/src/`, and the demo into `dist/demo/`. The modules that
 * nearly every program loads form one file, because a hundred files take six times as long to
 * import. Each module is in exactly one file, so that all entry points share the same classes and
 * `WeakMap`s. The type declarations are written beside them, one per source file.
 */
export async function buildPackage(root: string, dist: string): Promise<void> {
  const tsc = join(root, 'node_modules/typescript/bin/tsc');
  execFileSync(process.execPath, [tsc, '-p', join(root, 'tsconfig.build.json'), '--outDir', dist], {
    stdio: 'inherit',
  });
  const { engines, exports }: Manifest = JSON.parse(
    readFileSync(join(root, 'package.json'), 'utf8'),
  );
  const sources = new Map(
    Object.values(exports).map((entry) => [
      entry.default.replace(/^\.\/dist\/(.*)\.js$/, '$1'),
      entry.source,
    ]),
  );
  const library = [...sources.keys()];
  const programs = ['src/cli/main', 'demo/main', 'demo/sink'];
  const inputOf = (names: readonly string[]) =>
    Object.fromEntries(names.map((name) => [name, join(root, sources.get(name) ?? `${name}.ts`)]));
  const textFiles: string[] = [];
  const texts: Plugin = {
    name: 'texts',
    transform: (code, id) => ({ code: inlineReadFiles(code, dirname(id), textFiles), map: null }),
  };
  const built = await rolldown({
    input: inputOf([...library, ...programs]),
    platform: 'node',
    external: isPackage,
    plugins: [texts],
  });
  // The check of the Node version is the first import, so that it runs first.
  const checkFirst = ({ name }: RenderedChunk) =>
    library.includes(name)
      ? `import '${'../'.repeat(name.split('/').length - 2)}node-version.js';`
      : '';
  await built.write({
    dir: dist,
    format: 'esm',
    entryFileNames: '[name].js',
    // Chunks that only the demo uses stay in its folder, which the package does not contain.
    chunkFileNames: ({ moduleIds }) =>
      `${moduleIds.some((id) => id.startsWith(join(root, 'demo/'))) ? 'demo' : 'src/chunks'}/[name].js`,
    codeSplitting: { groups: [libraryGroup] },
    // Only the chunk of `src/stack/` imports Express.
    paths: { express: './express-bundle.cjs' },
    banner: checkFirst,
    plugins: [
      {
        name: 'late-modules',
        renderChunk: (code) => ({ code: escapeNonAscii(deferBuiltinImports(code)), map: null }),
      },
    ],
    minify: false,
    minifyInternalExports: false,
    comments: { jsdoc: false },
    sourcemap: true,
    sourcemapExcludeSources: true,
  });
  await built.close();
  const inExpress = await buildExpress(root, join(dist, 'src/chunks/express-bundle.cjs'));
  const check = versionCheck(engines.node);
  writeFileSync(join(dist, 'src/node-version.js'), check);
  const inCommonJs = await buildCommonJs(root, dist, library, check);
  writeCommonJsTypes(
    [...sources.values()].map((source) => join(dist, source.replace(/\.ts$/, '.d.ts'))),
  );
  writeFileSync(
    join(dist, 'src/THIRD-PARTY-NOTICES.txt'),
    noticesOf([...textFiles, ...inCommonJs, ...inExpress]),
  );
  chmodSync(join(dist, 'src/cli/main.js'), 0o755);
}

/**
 * Inlines the files that a module reads by a relative path, because users may bundle the package.
 * @param files receives the paths of the inlined files
 */
function inlineReadFiles(code: string, folder: string, files: string[]): string {
  const inlined = code.replace(
    /readFileSync\(\s*new URL\(\s*'(\.\.?\/[^']+)',\s*import\.meta\.url,?\s*\),\s*'utf8',?\s*\)/g,
    (_, file: string) => {
      files.push(join(folder, file));
      const text = readFileSync(join(folder, file), 'utf8');
      return JSON.stringify(file.endsWith('.json') ? JSON.stringify(JSON.parse(text)) : text);
    },
  );
  const [left] = /readFileSync\(\s*new URL\([^()]*import\.meta\.url/.exec(inlined) ?? [];
  if (left) throw new Error(`a module in ${folder} needs a file that was not inlined: ${left}`);
  return inlined;
}

/**
 * Replaces imports of some Node modules with look-ups at run time. On an older Node, a missing
 * export would fail at link time, before the version check could run. The library's own uses of
 * `node:crypto` load it on first use, because it takes as long to load as the whole library.
 */
const deferBuiltinImports = (code: string): string =>
  code.replace(
    /^import \{ ([^}]*) \} from "(node:(?:buffer|crypto|timers))";$/gm,
    (_, list: string, module: string) => {
      const load = `process.getBuiltinModule("${module}")`;
      const names = list.split(', ').map((name) => name.split(' as '));
      if (!names.every(([name = '']) => ['hash', 'randomBytes', 'randomUUID'].includes(name)))
        return `const { ${list.replaceAll(' as ', ': ')} } = ${load};`;
      const lazy = names.map(
        ([name, own = name]) => `${own} = (...given) => (lateCrypto ??= ${load}).${name}(...given)`,
      );
      return `let lateCrypto; const ${lazy.join(', ')};`;
    },
  );

/**
 * Escapes non-ASCII characters. A single character outside Latin-1, such as an ellipsis, makes V8
 * store and read the whole file at two bytes per character.
 */
const escapeNonAscii = (code: string): string =>
  code.replace(
    /[^\0-\x7f]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );

/**
 * Code that checks the Node version. It works with `import` and `require`, and uses only syntax
 * that old versions can parse.
 */
function versionCheck(engines: string): string {
  const [, major] = /^>=(\d+)$/.exec(engines) ?? [];
  if (major === undefined)
    throw new Error(`engines.node is "${engines}"; it must be one such as >=26`);
  return `if (parseInt(process.versions.node, 10) < ${major})
  throw new Error('pubsub-toolkit needs Node.js ${major} or later, and this is ' + process.versions.node);
`;
}

/**
 * Copies declaration files, and all that they import, to `.d.cts` files. With `module: node16`,
 * TypeScript does not let a CommonJS file import the declarations of an ES module.
 */
function writeCommonJsTypes(entries: readonly string[]): void {
  const files = new Set(entries);
  for (const file of files) {
    const text = readFileSync(file, 'utf8').replace(
      /(?<=(?:from |import[ (])['"])(\.\.?\/[^'"]+)\.[jt]s(?=['"])/g,
      (_, path: string) => {
        files.add(join(dirname(file), `${path}.d.ts`));
        return `${path}.cjs`;
      },
    );
    writeFileSync(file.replace(/\.d\.ts$/, '.d.cts'), text);
  }
}
