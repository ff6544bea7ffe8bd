import { describe, expect, test } from 'vitest';
import {
  type Exception,
  flawInRuns,
  flawsOf,
  relax,
  roundsOf,
} from '../../../tools/scripts/released-tests/decide-exceptions.ts';
import {
  isSuccess,
  type Results,
  reportOf,
  summaryOf,
  type TestResult,
} from '../../../tools/scripts/released-tests/decide-results.ts';
import { selectTests } from '../../../tools/scripts/released-tests/decide-selection.ts';
import { breaksInTable } from '../../../tools/scripts/released-tests/decide-tables.ts';

const file = 'a.test.ts';
const resultsWith = (...states: TestResult['state'][]): Results => ({
  tests: states.map((state, index) => ({ file, title: `case ${index}`, state })),
  errors: [],
});
const unloaded: Results = { tests: [], errors: [{ file, message: 'no such module' }] };

describe('the selection', () => {
  const files = ['x/a.test.ts', 'x/a.ts', 'y/b.test.ts', 'y/c.test.ts'];

  test('has each matching test file once, in the order of the patterns', () => {
    expect(selectTests(['y/{c,b}.*', { file: 'x/*', title: 'one' }, 'y/*'], files, [])).toEqual([
      { file: 'y/c.test.ts' },
      { file: 'y/b.test.ts' },
      { file: 'x/a.test.ts', title: 'one' },
    ]);
  });

  test('is narrowed by paths', () => {
    expect(selectTests(['*/*'], files, ['./x/', 'c.test'])).toEqual([
      { file: 'x/a.test.ts' },
      { file: 'y/c.test.ts' },
    ]);
  });

  test.each([
    ['a pattern', ['x/*', 'z/*'], [], 'z/*'],
    ['a member of braces', ['y/{b,d}.*'], [], 'y/d.*'],
    ['a path', ['x/*'], ['x', 'y'], 'matches y'],
  ])('fails if %s matches nothing', (_, patterns, paths, message) => {
    expect(() => selectTests(patterns, files, paths)).toThrow(message);
  });
});

test('a table may gain options and change its texts, but not lose an option or change a default', () => {
  const released = { a: { default: 1, about: 'old' }, b: { default: 2 }, verbs: { c: {} } };
  const current = { a: { default: 1, about: 'new' }, b: { default: 3 }, verbs: { d: {} } };
  expect(breaksInTable('table', released, current)).toEqual([
    'table.b.default was 2, and is 3.',
    'table.verbs.c is gone.',
  ]);
});

describe('a run', () => {
  test.each([
    ['passed tests', resultsWith('passed', 'passed'), '2 passed, 0 failed, 0 skipped', true],
    ['a failed test', resultsWith('passed', 'failed'), '1 passed, 1 failed, 0 skipped', false],
    ['a skipped test', resultsWith('passed', 'skipped'), '1 passed, 0 failed, 1 skipped', false],
    ['a file that did not load', unloaded, '0 passed, 1 failed, 0 skipped', false],
    ['a file that did not run', resultsWith(), '0 passed, 1 failed, 0 skipped', false],
  ])('with %s ends with its totals', (_, results, totals, success) => {
    const report = reportOf([{ file }], results);
    expect([summaryOf(report).split('\n').at(-1), isSuccess(report)]).toEqual([totals, success]);
  });

  test('of one title does not count the other tests of the file', () => {
    expect(reportOf([{ file, title: 'case 1' }], resultsWith('skipped', 'passed'))).toEqual({
      passed: 1,
      failed: [],
      skipped: [],
    });
  });
});

describe('an exception', () => {
  const released = `test('adds', () => {
    expect(run('lib/a.js')).toBe(1);
    expect(run('lib/a.js', 2)).toBe(2);
  });`;
  const common = { file, kind: 'wording', reason: 'Why.', test: { title: 'case 0' } } as const;
  const ofText = (text: string, replacement = 'other'): Exception => ({
    ...common,
    text,
    replacement,
  });
  const ofPath = (path: string, replacement: string) => ({ ...common, path, replacement });
  const flaws = (...exceptions: Exception[]) =>
    flawsOf(exceptions, (path) => (path === file ? released : undefined));
  const first = "expect(run('lib/a.js')).toBe(1);";
  const valid = ofText('toBe(1)', "toBe('$&')");
  const inHelper = { ...valid, file: 'helper.ts', test: { file, title: 'case 0' } };

  test('replaces its text literally, or its path everywhere, in its own file only', () => {
    const exceptions = [valid, ofPath('lib/a.js', 'new/a.js')];
    expect(flaws(...exceptions)).toEqual([]);
    expect(relax(file, released, exceptions)).toBe(`test('adds', () => {
    expect(run('new/a.js')).toBe('$&');
    expect(run('new/a.js', 2)).toBe(2);
  });`);
    expect(relax('b.test.ts', released, exceptions)).toBe(released);
  });

  test.each<[string, Exception]>([
    ['no longer applies: the file does not have that text', ofText('toBe(3)')],
    ['no longer applies: the file does not have that text', ofPath('lib/b.js', 'new/b.js')],
    ['no longer applies: the file does not come from the release', inHelper],
    ['matches 2 places', ofText('toBe')],
    ['gives no reason', { ...valid, reason: ' ' }],
    ['names no test', { ...valid, test: { title: '' } }],
    ['changes the start of a test', ofText("test('adds'", "void ('adds'")],
    ['covers more than one assertion', ofText(`${first}\n    expect(`)],
    ['removes an assertion', ofText(first, '')],
    ['adds a skip, a branch or a comment', ofText(first, `return; ${first}`)],
    ['adds a skip, a branch or a comment', ofText(first, `// ${first}`)],
    ['adds a skip, a branch or a comment', ofText('() =>', '({ skip }) => skip() ||')],
    ['must replace a path with a path', ofPath('expect', 'String')],
  ])('is refused if it %s (%#)', (flaw, exception) => {
    expect(flaws(exception)).toEqual([expect.stringContaining(flaw)]);
  });

  test('is refused if it overlaps another', () => {
    expect(flaws(valid, ofText('.toBe(1)'))).toEqual([expect.stringContaining('overlaps')]);
  });

  test('shares a run only with exceptions in other test files', () => {
    const [second, elsewhere] = [ofText('toBe(2)'), { ...valid, file: 'b.test.ts' }];
    expect(roundsOf([valid, inHelper, second, elsewhere])).toEqual([
      [valid, elsewhere],
      [second],
      [inHelper],
    ]);
  });

  const passed = resultsWith('passed');
  test.each([
    ['fails', valid, resultsWith('failed')],
    ['does not load', valid, unloaded],
    ['cannot start because of a helper', inHelper, undefined],
  ])('applies if its test %s without it', (_, exception, unrelaxed) => {
    expect(flawInRuns(exception, passed, unrelaxed)).toBeUndefined();
  });

  test.each([
    ['passes without it', passed, resultsWith('passed', 'skipped')],
    ['does not pass when it runs alone', resultsWith('failed'), resultsWith('failed')],
    ['removes a test', passed, resultsWith('failed', 'skipped')],
    ['Vitest failed', passed, undefined],
  ])('fails the command after its runs: %s', (flaw, relaxed, unrelaxed) => {
    expect(flawInRuns(valid, relaxed, unrelaxed)).toContain(flaw);
  });
});
