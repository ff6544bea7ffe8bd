import { hasError, hasPassed, nameOf, type Results } from './decide-results.ts';
import type { Tests } from './decide-selection.ts';

interface Relaxation {
  /** The released file that changes: a test, a helper or a Terraform test. */
  readonly file: string;
  readonly replacement: string;
  readonly kind: 'internals' | 'wording' | 'corrected result';
  readonly reason: string;
  /**
   * A test that fails without the exception. The test is in `file`, unless it names another file.
   */
  readonly test: { readonly file?: string; readonly title: string };
}

export interface RelaxedAssertion extends Relaxation {
  /** All or part of one assertion. It must occur exactly once in the released file. */
  readonly text: string;
}

export interface RelaxedPath extends Relaxation {
  /** A path, which is replaced throughout the released file. */
  readonly path: string;
}

export type Exception = RelaxedAssertion | RelaxedPath;

const originalOf = (exception: Exception) =>
  'path' in exception ? exception.path : exception.text;

export const testsOf = ({ file, test }: Exception): Tests => ({ file, ...test });

export const problemOf = (exception: Exception, problem: string): string =>
  `The exception for ${JSON.stringify(originalOf(exception))} in ${exception.file} ${problem}.`;

const isPath = (text: string) => /^[\w.@/-]+$/.test(text) && /[./]/.test(text);
const assertion = /\bexpect(\.poll|\.soft)?\(|\bexpect\s+\.poll\(|\bassert(\.\w+)?\(|\bassert \{/g;
const testStart = /(?<![.\w])((test|it|describe|example)(\.\w+)*\(|run ")/;
/** Code patterns that could keep later assertions from running or failing. */
const escapes = [
  /\b(skip|skipIf|runIf|only|todo|fails|endNotRun|notRun)\b/g,
  /\b(return|break|continue|if|try|catch)\b/g,
  /(^|\s)(\/\/|#)|\/\*/g,
];
const countOf = (pattern: RegExp, text: string) => text.match(pattern)?.length ?? 0;

function flawOfAssertion({ text, replacement }: RelaxedAssertion): string | undefined {
  if (testStart.test(text) || testStart.test(replacement)) return 'changes the start of a test';
  if (countOf(assertion, text) > 1) return 'covers more than one assertion';
  if (countOf(assertion, replacement) < countOf(assertion, text)) return 'removes an assertion';
  if (escapes.some((pattern) => countOf(pattern, replacement) > countOf(pattern, text)))
    return 'adds a skip, a branch or a comment';
  return undefined;
}

function flawOf(exception: Exception, released: string | undefined): string | undefined {
  if (exception.reason.trim() === '') return 'gives no reason';
  if (exception.test.title.trim() === '') return 'names no test';
  if (released === undefined) return 'no longer applies: the file does not come from the release';
  const count = released.split(originalOf(exception)).length - 1;
  if (count === 0) return 'no longer applies: the file does not have that text';
  if ('path' in exception)
    return [exception.path, exception.replacement].every(isPath)
      ? undefined
      : 'must replace a path with a path';
  return count > 1 ? `matches ${count} places` : flawOfAssertion(exception);
}

/** The text of a released file, with its exceptions applied. */
export const relax = (file: string, text: string, exceptions: readonly Exception[]): string =>
  exceptions
    .filter((exception) => exception.file === file)
    .reduce((relaxed, each) => relaxed.split(originalOf(each)).join(each.replacement), text);

/**
 * The errors in the list of exceptions that the released files reveal. An exception must match its
 * file both as released and after the earlier exceptions are applied.
 */
export const flawsOf = (
  exceptions: readonly Exception[],
  textOf: (file: string) => string | undefined,
): string[] =>
  exceptions.flatMap((exception, index) => {
    const released = textOf(exception.file);
    const relaxed = relax(exception.file, released ?? '', exceptions.slice(0, index));
    const flaw =
      flawOf(exception, released) ?? (flawOf(exception, relaxed) && 'overlaps an earlier one');
    return flaw ? [problemOf(exception, flaw)] : [];
  });

const isInHelper = (exception: Exception) => testsOf(exception).file !== exception.file;

/**
 * Groups the exceptions that one run can leave out together: those in different test files. A
 * helper may affect any test, so its exception gets a run of its own.
 */
export function roundsOf(exceptions: readonly Exception[]): Exception[][] {
  const rounds: Exception[][] = [];
  const inTests = exceptions.filter((exception) => !isInHelper(exception));
  for (const ofFile of Map.groupBy(inTests, ({ file }) => file).values())
    for (const [index, exception] of ofFile.entries())
      rounds[index] = [...(rounds[index] ?? []), exception];
  return [...rounds, ...exceptions.filter(isInHelper).map((exception) => [exception])];
}

/**
 * Compares two runs of an exception's test alone.
 * @param unrelaxed undefined if Vitest could not start, which only a helper can cause
 */
export function flawInRuns(
  exception: Exception,
  relaxed: Results | undefined,
  unrelaxed: Results | undefined,
): string | undefined {
  const tests = testsOf(exception);
  if (!relaxed || !hasPassed(tests, relaxed))
    return `cannot be checked: ${nameOf(tests)} does not pass when it runs alone`;
  if (!unrelaxed) return isInHelper(exception) ? undefined : 'cannot be checked: Vitest failed';
  if (hasPassed(tests, unrelaxed)) return `no longer applies: ${nameOf(tests)} passes without it`;
  const sizeIn = (results: Results) =>
    results.tests.filter(({ file }) => file === tests.file).length;
  if (!hasError(tests.file, unrelaxed) && sizeIn(relaxed) < sizeIn(unrelaxed))
    return `removes a test from ${tests.file}`;
  return undefined;
}
