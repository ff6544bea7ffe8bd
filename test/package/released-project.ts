import { globSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import { inject } from 'vitest';
import type { JsonTestResults } from 'vitest/node';
import { previousRelease } from '../../tools/simulate/toolkit/git-history.ts';
import { extractRelease } from '../support/processes/release-files.ts';
import { machineVariables } from './fresh-project.ts';
import { installed, root } from './installed.ts';
import { run } from './toolchain.ts';

/** The release's tests need `src` and `tools` for their helpers, and the manual for its programs. */
const releasedPaths = [
  'examples',
  'README.md',
  'docs',
  'test',
  'tools',
  'src',
  'demo',
  'terraform',
];

const leftovers = 'test/support/databases/leftovers.ts';
const overview = 'examples/overview.mjs';
const lowLevelDelay = 'examples/delay.ts';
const tracingTest = 'test/examples/handlers.release.test.ts';

/**
 * A project with the current package installed, and with the previous release's examples and the
 * tests that checked them. Those tests import the source of the entry points, so each entry point
 * is replaced by the installed one.
 */
export function releasedProject() {
  const folder = installed('newest');
  extractRelease(previousRelease, [...releasedPaths, 'tsconfig.json'], folder);
  const write = (path: string, text: string) => writeFileSync(join(folder, path), text);
  const redirect = (path: string, target: string) =>
    write(path, `export * from ${JSON.stringify(target)};`);
  for (const path of globSync('src/entry/*.ts', { cwd: folder }))
    redirect(path, `pubsub-toolkit/${basename(path, '.ts')}`.replace('/index', ''));
  redirect('src/connect/connect.ts', 'pubsub-toolkit');
  // This helper reads a `Database` of the current package through interfaces that are not public.
  redirect(leftovers, join(root, leftovers));
  // The release's own `installed` would link this project's package over the one that it unpacks.
  write(
    'test/package/installed.ts',
    `export { installed } from ${JSON.stringify(join(import.meta.dirname, 'installed.ts'))};
    export { root } from './archive.ts';`,
  );
  // This test uses version 2 of OpenTelemetry's SDK, and version 3 is installed.
  write(
    tracingTest,
    readFileSync(join(folder, tracingTest), 'utf8')
      .replace('sdk-trace-base', 'sdk-trace')
      .replaceAll('BasicTracerProvider', 'TracerProvider')
      .replace('SimpleSpanProcessor(exporter)', 'SimpleSpanProcessor({ exporter })'),
  );
  // An upgrade step: a publisher creates no topic, so its subscriber starts first.
  write(
    overview,
    readFileSync(join(folder, overview), 'utf8').replace(
      '// The order, its event',
      "await ptk.subscribe('reminders', () => {});\n$&",
    ),
  );
  // An upgrade step: `createDelay` needs a ledger.
  write(
    lowLevelDelay,
    `import { firestoreDelayLedger } from 'pubsub-toolkit/delays';
    import { firestoreClient } from 'pubsub-toolkit/firestore';
    ${readFileSync(join(folder, lowLevelDelay), 'utf8').replace(
      'createDelay({',
      '$& ledger: firestoreDelayLedger(firestoreClient(), system.clock),',
    )}`,
  );
  // The package has the deployables only as archives.
  symlinkSync(join(root, 'dist'), join(folder, 'dist'));
  symlinkSync(join(root, 'node_modules/.bin'), join(folder, 'node_modules/.bin'));

  /** @returns the exit code and all output, also if the program fails */
  const node = (args: readonly string[], env: object = {}) =>
    run(folder, [process.execPath, ...args], env).then(
      ({ stdout, stderr }) => ({ code: 0, output: stdout + stderr }),
      ({ code, stdout, stderr }) => ({ code, output: `${stdout}${stderr}` }),
    );

  const examples = join(folder, 'examples');
  return {
    /** Paths within `examples/`. */
    examples: readdirSync(examples, { recursive: true, withFileTypes: true }).flatMap((entry) =>
      entry.isFile() ? relative(examples, join(entry.parentPath, entry.name)) : [],
    ),
    node,

    /** Checks the examples' types with the release's settings, against the built declarations. */
    checkTypes(files: readonly string[]) {
      const compilerOptions = { customConditions: [] };
      const include = files.map((file) => `examples/${file}`);
      const config = { extends: './tsconfig.json', compilerOptions, include, exclude: [] };
      write('tsconfig.examples.json', JSON.stringify(config));
      return node(['node_modules/typescript/bin/tsc', '-p', 'tsconfig.examples.json']);
    },

    /** Runs test files of the release. `passed` lists the tests that passed. */
    async runTests(include: readonly string[]) {
      const test = {
        include,
        testTimeout: 120_000,
        hookTimeout: 120_000,
        expect: { poll: { timeout: 60_000, interval: 20 } },
        isolate: false,
        maxWorkers: 1,
        setupFiles: ['test/support/runner/own-environment.ts'],
        reporters: ['default', ['json', { outputFile: 'results.json' }]],
        provide: {
          archive: inject('archive'),
          postgresUrl: inject('postgresUrl'),
          clients: 'newest',
          exampleTargets: ['production'],
        },
      };
      write('vitest.config.mjs', `export default ${JSON.stringify({ test })};`);
      const result = await node(['node_modules/vitest/vitest.mjs', 'run'], machineVariables());
      const { testResults }: JsonTestResults = JSON.parse(
        readFileSync(join(folder, 'results.json'), 'utf8'),
      );
      const passed = testResults.flatMap(({ name, assertionResults }) =>
        assertionResults
          .filter(({ status }) => status === 'passed')
          .map(({ title }) => ({ file: name.slice(name.lastIndexOf('/test/') + 1), title })),
      );
      return { ...result, passed };
    },
  };
}
