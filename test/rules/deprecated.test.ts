import { expect, test } from 'vitest';
import { replacedOptions } from '../../src/connect/options.ts';
import { entries } from '../../tools/scripts/api-entries.ts';
import { nonEmpty, ourFiles, textOf } from './source.ts';

const deprecatedExports = nonEmpty(
  entries.flatMap(({ exported }) => exported).filter(({ deprecation }) => deprecation),
).map(({ name }) => name);

/**
 * Matches a mention of a deprecated API. Names that are also ordinary words, such as `wake`, match
 * only when written as code.
 */
const deprecated = new RegExp(
  [
    `\\b(${deprecatedExports.join('|')})\\b(?=[\`(<,]|\\.\\w| })`,
    ...Object.keys(replacedOptions).map((path) => path.replace('.', '(\\.|: \\{[^}]*)')),
    'onHolds|retryFacts|extraStream|sweepsAtStart',
    '`(receives|owns|wake|places|aside)`|context\\.(places|aside|failures)',
    "mode: 'direct'|[Dd]irect mode",
  ].join('|'),
  'g',
);

test('no guide or example uses a deprecated name', () => {
  const guides = ourFiles('docs').filter((path) => /^docs\/(?!upgrading)[\w-]+\.md$/.test(path));
  const found = ['README.md', ...nonEmpty(guides), ...ourFiles('examples')].flatMap((path) =>
    (textOf(path).match(deprecated) ?? []).map((name) => `${path}: ${name}`),
  );
  expect(found).toEqual([]);
});

test('the rule flags deprecated exports and options, but not prose or low-level options', () => {
  const text = '`createInbox`, `dedup.maxRunMs`, { fifo: { holdMs: 0, maxAttempts: 3 } }';
  expect(text.match(deprecated)).toHaveLength(3);
  expect('a stamped message, { options: { maxAttempts: 3 } }'.match(deprecated)).toBeNull();
});

test('the reference omits Store and the members of Database', () => {
  const text = textOf('docs/reference/api.md') + textOf('docs/reference/low-level-api.md');
  expect(text.match(/\bStore<|openStore/g)).toBeNull();
});
