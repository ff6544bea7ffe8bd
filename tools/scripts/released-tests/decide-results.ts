import type { Tests } from './decide-selection.ts';

export interface TestResult {
  readonly file: string;
  /** The titles of the suites and the test, joined by ` > `. */
  readonly title: string;
  readonly state: 'passed' | 'failed' | 'skipped';
}

export interface Results {
  /** Every test of the loaded files, including the tests that a title filter excluded. */
  readonly tests: readonly TestResult[];
  /** Failures outside of tests: of a file that cannot be loaded, a hook, or an unhandled error. */
  readonly errors: readonly { readonly file: string; readonly message: string }[];
}

/** The totals of a run, and a line for each failure. */
export interface Report {
  readonly passed: number;
  readonly failed: readonly string[];
  readonly skipped: readonly string[];
}

export const resultsOf = ({ file, title = '' }: Tests, results: Results): TestResult[] =>
  results.tests.filter((test) => test.file === file && test.title.includes(title));

export const hasError = (file: string, results: Results): boolean =>
  results.errors.some((error) => error.file === file);

export function hasPassed(tests: Tests, results: Results): boolean {
  const found = resultsOf(tests, results);
  return (
    found.length > 0 &&
    found.every(({ state }) => state === 'passed') &&
    !hasError(tests.file, results)
  );
}

export const nameOf = ({ file, title }: Tests): string => (title ? `${file} > ${title}` : file);

export function reportOf(selected: readonly Tests[], results: Results): Report {
  const asked = [...new Set(selected.flatMap((tests) => resultsOf(tests, results)))];
  const inState = (state: TestResult['state']) => asked.filter((test) => test.state === state);
  const absent = selected.filter(
    (tests) => resultsOf(tests, results).length === 0 && !hasError(tests.file, results),
  );
  return {
    passed: inState('passed').length,
    failed: [
      ...inState('failed').map(nameOf),
      ...results.errors.map(({ file, message }) => `${file}: ${message}`),
      ...absent.map((tests) => `${nameOf(tests)}: no such test ran`),
    ],
    skipped: inState('skipped').map(nameOf),
  };
}

export const isSuccess = ({ passed, failed, skipped }: Report): boolean =>
  passed > 0 && failed.length + skipped.length === 0;

export const summaryOf = ({ passed, failed, skipped }: Report): string =>
  [
    ...skipped.map((line) => `SKIPPED  ${line}`),
    ...failed.map((line) => `FAILED  ${line}`),
    `${passed} passed, ${failed.length} failed, ${skipped.length} skipped`,
  ].join('\n');
