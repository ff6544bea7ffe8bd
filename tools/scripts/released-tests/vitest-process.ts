/** Runs the tests that one JSON file lists in the working directory, and writes the results to another. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createVitest, type TestCase } from 'vitest/node';
import type { Results, TestResult } from './decide-results.ts';
import type { Tests } from './decide-selection.ts';

const [input = '', output = ''] = process.argv.slice(2);
const selected: readonly Tests[] = JSON.parse(readFileSync(input, 'utf8'));

/** Accepts a space in place of each ` > `, as Vitest's filter joins titles in either way. */
const patternOf = (title = '') =>
  title.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&').replaceAll(' > ', ' (> )?');

function stateOf(test: TestCase): TestResult['state'] {
  const { state } = test.result();
  return state === 'pending' ? 'skipped' : state;
}

const vitest = await createVitest({
  root: process.cwd(),
  config: join(import.meta.dirname, 'vitest.config.ts'),
  configLoader: 'native',
  watch: false,
});
await vitest.standalone();
const all = await vitest.globTestSpecifications();
const specifications = [...Map.groupBy(selected, ({ file }) => file)].flatMap(([file, tests]) => {
  const testNamePattern = new RegExp(tests.map(({ title }) => patternOf(title)).join('|'));
  return all
    .filter(({ moduleId }) => moduleId === join(process.cwd(), file))
    .map(({ project, moduleId }) => project.createSpecification(moduleId, { testNamePattern }));
});
const { testModules, unhandledErrors } = await vitest.runTestSpecifications(specifications);

const results: Results = {
  tests: testModules.flatMap(({ relativeModuleId: file, children }) =>
    [...children.allTests()].map((test) => ({ file, title: test.fullName, state: stateOf(test) })),
  ),
  errors: [
    ...testModules.flatMap((module) =>
      [module, ...module.children.allSuites()]
        .flatMap((suite) => suite.errors())
        .map(({ message }) => ({ file: module.relativeModuleId, message })),
    ),
    ...unhandledErrors.map((error) => ({
      file: 'Unhandled error',
      message: String((error as Partial<Error> | undefined)?.message ?? error),
    })),
  ],
};
writeFileSync(output, JSON.stringify(results));
await vitest.exit();
