import { describe, expect, test } from 'vitest';
import { embeddedOnly, production } from '../../tools/scripts/conformance/explanations.ts';
import { callsIn, readNumberedTests } from '../../tools/scripts/conformance/numbered-tests.ts';
import { rewritten, statements } from '../../tools/scripts/conformance/statements.ts';
import { noteOf, readTable, renderTable } from '../../tools/scripts/conformance/table.ts';
import { nonEmpty, textOf } from './source.ts';

const numbers = [...statements.keys()];
const tests = readNumberedTests();
const table = textOf('src/emulator/CONFORMANCE.md');
const rows = readTable(table);

describe('src/emulator/CONFORMANCE.md', () => {
  test('lists the 126 statements verbatim and in order', () => {
    expect(numbers).toEqual(Array.from({ length: 126 }, (_, index) => index + 1));
    expect(rows.map(({ number, statement }) => [number, statement])).toEqual([...statements]);
  });

  test('matches its generated form', () => {
    expect(renderTable(rows)).toBe(table);
  });

  test('has a passing test for each statement', () => {
    expect(numbers.filter((number) => !tests.has(number))).toEqual([]);
    expect([...tests.keys()].filter((number) => !statements.has(number))).toEqual([]);
    expect(rows.filter(({ embedded }) => embedded !== 'pass')).toEqual([]);
  });

  test('notes what the tests say about Google’s emulator', () => {
    expect(rows.map(({ number, note }) => [number, note])).toEqual(
      numbers.map((number) => [number, noteOf(number, tests.get(number))]),
    );
  });

  test('marks Google’s emulator as different exactly where a test declares a difference', () => {
    const differing = numbers.filter((number) => tests.get(number)?.differs.length);
    expect(rows.filter(({ google }) => google === 'differs').map(({ number }) => number)).toEqual(
      differing,
    );
  });

  test('explains every difference, and every test not run against Google’s emulator', () => {
    const differing = numbers.filter((number) => tests.get(number)?.differs.length);
    expect(Object.keys(production).map(Number)).toEqual(differing);
    const unasked = rows.filter(({ google }) => google === 'not applicable');
    expect(nonEmpty(unasked).filter(({ note }) => note === '')).toEqual([]);
    expect(
      rows.filter(({ google }) => !['pass', 'differs', 'not applicable'].includes(google)),
    ).toEqual([]);
    expect(
      Object.keys(embeddedOnly)
        .map(Number)
        .filter((number) => !statements.has(number)),
    ).toEqual([]);
  });

  test('rewrites six statements at most', () => {
    expect(Object.keys(rewritten).length).toBeLessThanOrEqual(6);
  });
});

test.each([
  ["statement(target, 7, 'a', run);", { numbers: [7], differs: [], notApplicable: [] }],
  [
    "statement(target, 7, 'a', run, { differs: 'b' });",
    { numbers: [7], differs: ['b'], notApplicable: [] },
  ],
  [
    "const c = { notApplicable: 'b' }; statement(target, 7, 'a', run, c);",
    { numbers: [7], differs: [], notApplicable: ['b'] },
  ],
  [
    "const c = { differs: 'b' }; statement(target, 7, 'a', run, x ? c : undefined);",
    { numbers: [7], differs: ['b'], notApplicable: [] },
  ],
  [
    "for (const { n, c } of [{ n: 7, c: { differs: 'b' } }, { n: 8, c: undefined }]) statement(target, n, 'a', run, c);",
    { numbers: [7, 8], differs: ['b'], notApplicable: [] },
  ],
  [
    "statementHere(7, 'a', run, { differs: 'b' });",
    { numbers: [7], differs: ['b'], notApplicable: [] },
  ],
  ["test('conformance 7: a', run);", { numbers: [7], differs: [], notApplicable: [] }],
  ['test.each([1])(`conformance 7: a`, run);', { numbers: [7], differs: [], notApplicable: [] }],
])('%s is recognised as a conformance test', (text, call) => {
  expect(callsIn(text)).toEqual([call]);
});

test.each(["test('a', run);", "it('about conformance 7: a');", "stated(target, 7, 'a', run);"])(
  '%s is not a conformance test',
  (text) => {
    expect(callsIn(text)).toEqual([]);
  },
);
