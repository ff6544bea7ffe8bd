/** Runs the last release's tests against the working tree. Arguments are paths that narrow the run. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { findPostgresDirectory, findProgram } from '../servers/find-program.ts';
import { flawInRuns, flawsOf, problemOf, roundsOf, testsOf } from './decide-exceptions.ts';
import {
  hasPassed,
  isSuccess,
  nameOf,
  type Report,
  type Results,
  reportOf,
  resultsOf,
  summaryOf,
} from './decide-results.ts';
import { selectTests, type Tests } from './decide-selection.ts';
import { exceptions } from './exceptions.ts';
import { compareInterfaces } from './interfaces.ts';
import { release } from './release.ts';
import { compareWithRelease } from './repository.ts';
import { type Command, openSandbox } from './sandbox.ts';
import { createWorkspace, type Workspace } from './workspace.ts';

const root = join(import.meta.dirname, '../../..');
const paths = process.argv.slice(2);

const interruption = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
  process.on(signal, () => interruption.abort(new Error(`Interrupted by ${signal}.`)));
const sandbox = openSandbox(interruption.signal);
const folder = join(sandbox.folder, 'code');

const failure = (failed: readonly string[]): Report => ({ passed: 0, failed, skipped: [] });

function requirePrograms(): void {
  const missing = ['git', 'tar', ...release.programs].filter((name) =>
    name === 'postgres' ? !findPostgresDirectory() : !findProgram(name),
  );
  if (missing.length > 0)
    throw new Error(`Not on PATH: ${missing.join(', ')}. Run PATH="$PATH:$(.ci/install)".`);
}

/** Always builds, and in the working tree: TypeScript cannot name the types of linked packages. */
async function build(): Promise<void> {
  const args = ['run', '--silent', 'build', '--', join(folder, 'dist')];
  if (!(await sandbox.run({ command: 'npm', args, cwd: root, output: 'inherit' })))
    throw new Error('The build failed.');
}

/** @returns undefined if Vitest ended without results */
async function runTests(
  tests: readonly Tests[],
  output: Command['output'],
): Promise<Results | undefined> {
  const selection = join(sandbox.folder, 'tests.json');
  const results = join(sandbox.folder, 'results.json');
  writeFileSync(selection, JSON.stringify(tests));
  rmSync(results, { force: true });
  const args = [join(import.meta.dirname, 'vitest-process.ts'), selection, results];
  await sandbox.run({ command: process.execPath, args, cwd: folder, output });
  return existsSync(results) ? JSON.parse(readFileSync(results, 'utf8')) : undefined;
}

/** Runs the test of each exception alone, with and without that exception. */
async function checkExceptions(workspace: Workspace, results: Results): Promise<string[]> {
  const unknown = exceptions.filter((each) => resultsOf(testsOf(each), results).length === 0);
  const problems = (paths.length === 0 ? unknown : []).map((each) =>
    problemOf(each, `names a test that did not run: ${nameOf(testsOf(each))}`),
  );
  const checked = exceptions.filter((each) => hasPassed(testsOf(each), results));
  if (checked.length === 0) return problems;
  console.log(`Checking that each exception is still needed (${checked.length}).`);
  const relaxed = await runTests(checked.map(testsOf), 'ignore');
  for (const round of roundsOf(checked)) {
    workspace.write(exceptions.filter((each) => !round.includes(each)));
    const unrelaxed = await runTests(round.map(testsOf), 'ignore');
    for (const exception of round) {
      const flaw = flawInRuns(exception, relaxed, unrelaxed);
      if (flaw) problems.push(problemOf(exception, flaw));
    }
  }
  return problems;
}

async function run(): Promise<Report> {
  requirePrograms();
  const comparison = compareWithRelease(root, release.commit, join(sandbox.folder, 'index'));
  const selected = selectTests(release.tests, comparison.releasedFiles, paths);
  const workspace = createWorkspace(root, folder, release, comparison);
  const flaws = flawsOf(exceptions, workspace.releasedText);
  if (flaws.length > 0) return failure(flaws);
  const missing = workspace.write(exceptions);
  console.log(`Building the working tree for the tests of ${release.commit}.`);
  await build();
  const source = join(sandbox.folder, 'release');
  const breaks = await compareInterfaces(root, source, release, comparison, workspace.code);
  const results = await runTests(selected, 'inherit');
  const report = results ? reportOf(selected, results) : failure(['Vitest gave no results.']);
  // Most missing imports are in files that did not run, so they are printed only after a failure.
  if (!isSuccess(report)) for (const line of missing) console.log(line);
  const problems = results ? await checkExceptions(workspace, results) : [];
  return { ...report, failed: [...report.failed, ...breaks, ...problems] };
}

const report = await run().catch((error: Error) => failure([error.message]));
await sandbox.remove().catch((error: Error) => console.error(error.message));
console.log(summaryOf(report));
process.exitCode = isSuccess(report) ? 0 : 1;
