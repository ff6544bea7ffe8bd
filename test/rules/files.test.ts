import { describe, expect, test } from 'vitest';
import { nameOf, nodesOf, nonEmpty, ourFiles, textOf } from './source.ts';

const files = ourFiles();
const typescript = files.filter((path) => path.endsWith('.ts'));

const vague = /(^|\/)(utils?|helpers?|common|types|misc)(\/|\.[^/]*$)/;
const kebabCase = /^[a-z0-9]+(-[a-z0-9]+)*(\.((long|release|search)\.)?test|\.config|\.d)?\.ts$/;

/**
 * Finds calls that exclude tests, such as `test.only(…)`, `describe.skip.each(…)(…)` and
 * `test.skipIf(…)`.
 */
function forbiddenCalls(text: string): string[] {
  return nodesOf(text)
    .filter(({ type }) => type === 'CallExpression')
    .map(({ callee }) => nameOf(callee))
    .filter((name) =>
      /^(test|it|describe|suite)\..*?(only|skip|skipIf|runIf|todo)(\.|$)/.test(name),
    );
}

describe('files', () => {
  test('have no vague names such as utils or helpers', () => {
    expect(typescript.length).toBeGreaterThan(100);
    expect(files.filter((path) => vague.test(path))).toEqual([]);
    expect(
      ['src/utils.ts', 'src/shared/types/a.ts', 'test/helpers.test.ts', 'common/a.ts'].filter(
        (path) => !vague.test(path),
      ),
    ).toEqual([]);
    expect(['src/type-script.ts', 'src/commonly.ts'].filter((path) => vague.test(path))).toEqual(
      [],
    );
  });

  test('have names in kebab case', () => {
    // NestJS has its own convention, such as app.module.ts.
    const checked = typescript.filter((path) => !path.startsWith('examples/nestjs/'));
    expect(checked.filter((path) => !kebabCase.test(path.replace(/^.*\//, '')))).toEqual([]);
  });
});

describe('tests', () => {
  test('do not use only, skip or todo', () => {
    const tests = nonEmpty(
      typescript.filter(
        (path) => path.startsWith('test/') && path !== 'test/support/runner/not-run.ts',
      ),
    );
    expect(
      tests.flatMap((path) => forbiddenCalls(textOf(path)).map((call) => `${path} calls ${call}`)),
    ).toEqual([]);
  });

  test.each([
    "test.only('a', f);",
    "describe.skip('a', f);",
    "test.skip.each([1])('a', f);",
    "test.skipIf(a)('a', f);",
    "test.todo('a');",
  ])('the rule flags %s', (text) => {
    expect(forbiddenCalls(text)).toHaveLength(1);
  });

  test.each([
    "test('a', f);",
    "test.each([1])('a', f);",
    'only(f);',
    'messages.skip;',
    "commands().skip('s', 1);",
  ])('the rule allows %s', (text) => {
    expect(forbiddenCalls(text)).toEqual([]);
  });
});
