import { expect, test } from 'vitest';
import { nonEmpty, ourFiles, textOf } from './source.ts';

/**
 * Matches an expression that is a single document or a count instead of a query. The client never
 * resumes those reads from a cursor, so they need not use `runQuery`.
 */
const notQuery = /(\.doc\([^()]*\)|\.count\(\)|\bcounterOf\(stream\)|\bdocument|\bref)$/;

const directQueriesIn = (text: string): string[] =>
  text
    .split(/\s*\.(?:get|stream)\(\)/)
    .slice(0, -1)
    .filter((before) => !notQuery.test(before))
    .map((before) => before.slice(-60));

test('every Firestore query goes through runQuery, which survives a broken stream', () => {
  const files = ourFiles('src/shared/backends/firestore').filter(
    (path) => !path.endsWith('/queries.ts'),
  );
  expect(
    nonEmpty(files).flatMap((path) => directQueriesIn(textOf(path)).map((code) => [path, code])),
  ).toEqual([]);
});

test.each(['page.get()', 'all.select()\n  .get()', 'all.stream()'])('the rule flags %j', (text) =>
  expect(directQueriesIn(text)).toHaveLength(1),
);
