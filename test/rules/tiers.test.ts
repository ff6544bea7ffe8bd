import { execFileSync } from 'node:child_process';
import { relative } from 'node:path';
import { expect, test } from 'vitest';
import {
  firestoreOnly,
  postgresTierOf,
  runsOnFirestore,
  runsOnPostgres,
  storeDependent,
} from '../support/runner/both-databases.ts';
import { imports, isSeeded, type Tier, tierOf, usesBrowser } from '../support/runner/tiers.ts';
import { nonEmpty, ourFiles, root, textOf } from './source.ts';

const { scripts } = JSON.parse(textOf('package.json')) as {
  readonly scripts: Readonly<Record<string, string>>;
};

const onPostgres = (path: string) => `${path} on Postgres`;

/** The test files that these flags select, once per database, as Vitest itself lists them. */
function runsOf(...flags: string[]): readonly string[] {
  const { EMULATORS: _, ...env } = process.env;
  const command = ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly', ...flags, '--json'];
  const listed: readonly { file: string; projectName: string }[] = JSON.parse(
    execFileSync(process.execPath, command, { cwd: root, env, encoding: 'utf8' }),
  );
  return nonEmpty(
    listed
      .filter(({ projectName }) => projectName !== 'examples-oldest')
      .map(({ file, projectName }) =>
        projectName.endsWith('-postgres') ? onPostgres(relative(root, file)) : relative(root, file),
      ),
  );
}

const all = nonEmpty(ourFiles('test').filter((path) => /\.test\.[cm]?[jt]s$/.test(path)));

const runsIn = (tier: Tier) =>
  nonEmpty([
    ...all.filter((path) => runsOnFirestore(path) && tierOf(path) === tier),
    ...all.filter((path) => runsOnPostgres(path) && postgresTierOf(path) === tier).map(onPostgres),
  ]);

test.each([
  ['quick', ['test', 'rules']],
  ['long', ['test:long']],
  ['release', ['test:release']],
] as const)('the %s tier runs each of its files once per database', (tier, names) => {
  const runs = names.flatMap((name) => runsOf(...String(scripts[name]).split(' ').slice(2)));
  expect(runs.sort()).toEqual(runsIn(tier).toSorted());
});

test('a search runs everything else, and every file with random input', () => {
  const earlier = new Set([...runsIn('quick'), ...runsIn('long'), ...runsIn('release')]);
  const everything = [
    ...all.filter(runsOnFirestore),
    ...nonEmpty(all.filter(runsOnPostgres)).map(onPostgres),
  ];
  const expected = [
    ...everything.filter((run) => !earlier.has(run)),
    ...nonEmpty(all.filter(isSeeded).filter(runsOnFirestore)),
  ];
  const searched = new Set(runsOf('--mode', 'search'));
  expect(expected.filter((run) => !searched.has(run))).toEqual([]);
});

test('no quick test uses a browser', () => {
  expect(nonEmpty(all.filter(usesBrowser)).filter((path) => tierOf(path) === 'quick')).toEqual([]);
});

test('.ci/run and the CI workflow run the same commands', () => {
  const commands = ['npm test', 'npm run check', 'npm run docs:build', 'npm run test:long'];
  const steps = commands.flatMap((command) =>
    command === 'npm run docs:build' ? String(scripts['docs:build']).split(' && ') : command,
  );
  expect(
    textOf('.ci/run')
      .match(/(?<=^ *run ).+/gm)
      ?.sort(),
  ).toEqual(steps.sort());
  expect(textOf('.github/workflows/ci.yml').match(/npm (test|run \S+)/g)).toEqual(commands);
  expect(scripts.check).toContain('npm run rules');
});

test('.ci/run and the CI workflow install the same programs, and fail if a test is skipped', () => {
  for (const path of ['.ci/run', '.github/actions/setup/action.yml'])
    expect(textOf(path)).toContain('$(.ci/install');
  expect(textOf('.ci/run')).toContain('export FAIL_ON_SKIP=1');
  expect(textOf('.github/workflows/ci.yml')).toContain('FAIL_ON_SKIP: 1');
});

test('no test, demo or example installs system packages', () => {
  const programs = nonEmpty(ourFiles().filter((path) => /\.(ts|mjs)$/.test(path)));
  expect(programs.filter((path) => /['"`](apt-get|micromamba)\b/.test(textOf(path)))).toEqual([]);
});

test.each([
  [
    'postgres',
    /'postgresUrl'|support\/\w+\/postgres-(schemas|server)|^test\/backends\/postgres\/integration\//,
  ],
  ['redis', /'redisUrl'/],
  ['redis-server', /support\/servers\/redis-(server|faults|cluster)/],
  ['bash', /\('bash'/],
])('quick tests that need %s have that tag, so that they can be skipped', (tag, usage) => {
  const users = all
    .filter((path) => tierOf(path) === 'quick' && !path.startsWith('test/rules/'))
    .filter((path) => usage.test(path) || usage.test(textOf(path)));
  const tagged = new RegExp(`(@module-tag |tags: .*')${tag}`);
  expect(nonEmpty(users).filter((path) => !tagged.test(textOf(path)))).toEqual([]);
});

test('a release waits for CI and the release tier, but not for a search', () => {
  const release = textOf('.github/workflows/release.yml');
  expect(release).toContain('  ci:\n    uses: ./.github/workflows/ci.yml');
  expect(release).toContain('  release-tests:\n    uses: ./.github/workflows/release-tests.yml');
  expect(release).toContain('  publish:\n    needs: [ci, release-tests, pack]');
  expect(textOf('.github/workflows/search.yml')).toContain('npm run test:search');
});

test('the release tier runs on each push to main', () => {
  const workflow = textOf('.github/workflows/release-tests.yml');
  expect(workflow).toContain('on:\n  push:\n    branches: [main]\n  workflow_call:\n');
  expect(workflow).toMatch(
    / {2}test:\n( {4}.*\n)* +FAIL_ON_SKIP: 1\n( {4}.*\n)* +- run: npm run test:release\n/,
  );
});

test('a job checks that it starts the oldest Postgres that the manual supports', () => {
  const [, oldest] = /Postgres (\d+) or later/.exec(textOf('docs/postgres.md')) ?? [];
  const workflow = textOf('.github/workflows/release-tests.yml');
  expect(workflow).toContain(`version: [${oldest}, `);
  expect(workflow).toMatch(/ postgres: \$\{\{ matrix\.version \}\}\n/);
  expect(workflow).toMatch(/check-postgres-version\.ts \$\{\{ matrix\.version \}\}\n/);
});

test('a file is listed as running on Firestore alone only if it would otherwise run on Postgres too', () => {
  expect(
    Object.keys(firestoreOnly).filter(
      (path) => !imports(path, 'test/support/databases/database-under-test.ts'),
    ),
  ).toEqual([]);
});

test('each store-dependent file exists and runs on both databases', () => {
  const onBoth = all.filter((path) => runsOnFirestore(path) && runsOnPostgres(path));
  expect(storeDependent.filter((path) => !onBoth.includes(path))).toEqual([]);
});

test('no configuration retries a test', () => {
  expect(
    [textOf('vitest.config.ts'), textOf('.ci/run'), ...Object.values(scripts)].filter((text) =>
      /\bretry\b/.test(text),
    ),
  ).toEqual([]);
});
