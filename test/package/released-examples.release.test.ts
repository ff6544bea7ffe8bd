/** @module-tag git-history */
/**
 * Runs the examples of the previous release's manual, unchanged, against the current package. The
 * checks come from that release too, because the current ones change with the code.
 *
 * The test installs the packed package in a temporary project, runs the examples on the emulator in
 * production mode, and type-checks them against the built declarations. It fails for a file of
 * `examples/` that no test ran and that the lists below do not name. It does not cover the manual's
 * shell commands, or snippets outside `examples/`.
 *
 * A failure is a break, so fix it. If users gain from the change, put its upgrade step into the
 * changelog, and apply that step to the example in `released-project.ts`.
 */

import { beforeAll, expect, test } from 'vitest';
import { unoptimizedWasm } from '../support/processes/wasm-flag.ts';
import { searchSize } from '../support/runner/seed.ts';
import { releasedProject } from './released-project.ts';

const timeout = 1_800_000;

/** Test files of the release. The title of each test starts with the example that it runs. */
const titledTests = [
  'databases',
  'handlers',
  'low-level',
  'orms',
  'programs',
  'python',
  'recipes',
  'services',
  'testing',
].map((name) => `test/examples/${name}.release.test.ts`);

/** Test files of the release whose titles name no example, with the examples that they run. */
const otherTests: Readonly<Record<string, RegExp>> = {
  'test/examples/guide-programs.release.test.ts':
    /^(back-off|cron|handle-once|publish-in-transaction)\.mjs$/,
};

/** The same for a search: these install packages from the registry, or start many processes. */
const searchTests: Readonly<Record<string, RegExp>> = {
  'test/examples/orm-versions.release.test.ts': /^orms\/prisma-8\.ts$/,
  'test/journeys/tutorial.release.test.ts': /^tutorial\//,
  'test/package/fastify.release.test.ts': /^fastify\.mjs$/,
  'test/package/nestjs.release.test.ts': /^nestjs\//,
  'test/package/next.release.test.ts': /^next\//,
  'test/shop/e2e/example.release.test.ts': /^shop\/\w+\.(mjs|sql)$/,
};

const testsPass = /^# pass [1-9]\d*\n# fail 0$/m;

/** The examples that no test above starts, with their output. */
const programs: Readonly<Record<string, RegExp>> = {
  'emulator.test.ts': testsPass,
  'postgres.mjs': /^order-17 placed\norder-17 paid\norder-17 reminded$/m,
  'sql-store.test.ts': testsPass,
};

/** The files that no test starts, by reason. */
const notStarted: Readonly<Record<string, RegExp>> = {
  'other examples use it': /^(setting\.ts|orms\/schema\.prisma)$/,
  'it does not load the package': /^(change-over\/|bundle\.sh$|python\/(publish|service|verify))/,
  'it is a script of the repository, which users do not copy': /^(pipeline|shop)\/local\//,
  'only such a script starts it': /^pipeline\/publisher\.mjs$/,
  'it describes or deploys an example':
    /^(pipeline|shop)\/(terraform\/|README|Dockerfile|\.\w+ignore|\w+\/package\.json)/,
};

/** Their own tests check their types, which need generated code or other packages. */
const hasOwnTypeCheck = /^(orms\/prisma(-8)?\.ts$|nestjs\/)/;

let project: ReturnType<typeof releasedProject>;
beforeAll(() => {
  project = releasedProject();
});

test('the TypeScript examples compile against the current declarations', { timeout }, async () => {
  const files = project.examples.filter(
    (file) => file.endsWith('.ts') && !file.includes('/local/') && !hasOwnTypeCheck.test(file),
  );
  expect(await project.checkTypes(files)).toEqual({ code: 0, output: '' });
});

test.each(Object.entries(programs))('%s prints its results', async (file, printed) => {
  const args = [unoptimizedWasm, '--test-reporter=tap', `examples/${file}`];
  expect(await project.node(args)).toEqual({ code: 0, output: expect.stringMatching(printed) });
});

/** @returns the titles of the tests */
async function expectToPass(files: readonly string[]): Promise<string[]> {
  const { code, output, passed } = await project.runTests(files);
  expect(code, output).toBe(0);
  expect(new Set(passed.map(({ file }) => file)), output).toEqual(new Set(files));
  return passed.map(({ title }) => title);
}

test('the examples give the results that their release expected, and none is left out', {
  timeout,
}, async () => {
  const titles = await expectToPass([...titledTests, ...Object.keys(otherTests)]);
  const started = [...titles.map((title) => title.split(' ')[0]), ...Object.keys(programs)];
  const listed = Object.values({ ...otherTests, ...searchTests, ...notStarted });
  const isCovered = (file: string) =>
    started.includes(file) || listed.some((pattern) => pattern.test(file));
  expect(project.examples.filter((file) => !isCovered(file))).toEqual([]);
});

test.each(searchSize({ usual: [], search: Object.keys(searchTests) }))(
  'the examples pass the release’s %s',
  { timeout },
  async (file) => void (await expectToPass([file])),
);
