import { posix } from 'node:path';
import { describe, expect, test } from 'vitest';
import { type CommandDefinition, commands } from '../../src/cli/command-line/definitions.ts';
import { checkedConnect, checkedSubscribe, transactionIn } from '../../src/connect/options.ts';
import { settings } from '../../src/runtime/config/settings.ts';
import { draftOf } from '../../src/runtime/context/message.ts';
import { settingsOf } from '../../src/shared/backends/postgres/options.ts';
import { errorCodes } from '../../src/shared/core/errors.ts';
import { entries } from '../../tools/scripts/api-entries.ts';
import { options, pages, readers, renderPage, tablesOf } from '../../tools/scripts/readme.ts';
import { referencePages } from '../../tools/scripts/reference.ts';
import { nonEmpty, ourFiles, textOf } from './source.ts';

const files = ourFiles();
const tables = tablesOf(readers);

/** The first cell of each row of a Markdown table, without its backticks. */
const namesIn = (text: string) =>
  [...text.matchAll(/^\| *`([^`]+)` *\|/gm)].map(([, name = '']) => name);

test.each(nonEmpty(pages))(
  'the embedded examples and generated tables of %s are up to date',
  (page) => {
    expect(renderPage(textOf(page), tables)).toBe(textOf(page));
  },
);

test.each(Object.entries(referencePages))('%s is up to date', (page, render) => {
  expect(render()).toBe(textOf(page));
});

test('the API reference starts with connect, and names every export', () => {
  const text = textOf('docs/reference/api.md') + textOf('docs/reference/low-level-api.md');
  expect(/^## (.*)/m.exec(text)?.[1]).toBe('connect');
  const names = nonEmpty(entries.flatMap(({ exported }) => exported.map(({ name }) => name)));
  expect(
    names.filter((name) => !text.includes(`# ${name}\n`) && !text.includes(`\`${name}\``)),
  ).toEqual([]);
});

test('no page shows options as a computed type', () => {
  expect(pages.filter((page) => textOf(page).includes('Options<typeof'))).toEqual([]);
});

describe('docs/reference/options.md', () => {
  const sections = textOf('docs/reference/options.md').split(/^## /m);
  const sectionOf = (call: string) => sections.find((text) => text.startsWith(`${call}\n`)) ?? '';

  /**
   * The options that a call lists when it rejects an unknown name. The page is generated from the
   * types, so this is an independent source.
   */
  function acceptedBy(validate: (options: object) => unknown, options: object): readonly string[] {
    try {
      validate(options);
      return [];
    } catch (error) {
      return (
        /unheardOf\b.*?; .*?(\w+(?:, \w+)*)(?:\.|$)/.exec(String(error))?.[1]?.split(', ') ?? []
      );
    }
  }

  test.each<[call: string, sample: string, validate: (options: object) => unknown]>([
    ['connect', 'release.url', checkedConnect],
    ['subscribe', 'fifo.onPoison', (options) => checkedSubscribe('any', options)],
    ['receive', 'token.audience', (options) => checkedSubscribe('any', options, 'receive')],
    ['publish', 'delayMs', draftOf],
    ['publish', 'transaction', transactionIn],
    ['postgres', 'pollMs', settingsOf],
  ])('has every option of %s, such as %s', (call, sample, validate) => {
    const unknown = { unheardOf: 1 };
    const accepted = acceptedBy(validate, unknown).flatMap((name) => [
      name,
      ...acceptedBy(validate, { [name]: unknown }).map((nested) => `${name}.${nested}`),
    ]);
    const listed = namesIn(sectionOf(call) + (call === 'receive' ? sectionOf('subscribe') : ''));
    expect(accepted).toContain(sample);
    expect(accepted.filter((name) => !listed.includes(name))).toEqual([]);
  });

  test('lists no option that subscribe refuses', () => {
    const validate = (options: object) => checkedSubscribe('any', options);
    const listed = nonEmpty(namesIn(sectionOf('subscribe')));
    const refused = listed.filter((path) => {
      const [name = '', nested] = path.split('.');
      const unknown = { unheardOf: 1 };
      return !acceptedBy(validate, nested ? { [name]: unknown } : unknown).includes(nested ?? name);
    });
    expect(refused).toEqual([]);
  });

  test('describes every option, and gives the range of every numeric option', () => {
    const rowsOf = (text: string) =>
      nonEmpty(text.split('\n').filter((line) => line.startsWith('| `')));
    expect(rowsOf(sections.join('')).filter((row) => /\| +\|$/.test(row))).toEqual([]);
    const rows = ['connect', 'subscribe', 'receive', 'postgres'].map(sectionOf).flatMap(rowsOf);
    expect(
      rows.filter((row) => row.includes('| `number` |') && !/\| [\d.]+ to \d+ \|/.test(row)),
    ).toEqual([]);
  });
});

test('the reference omits Store and the members of Database', () => {
  const text = textOf('docs/reference/api.md') + textOf('docs/reference/low-level-api.md');
  expect(text.match(/\bStore<|openStore/g)).toBeNull();
});

describe('docs/reference/cli.md', () => {
  const sections = textOf('docs/reference/cli.md').split(/^## /m);
  const sectionOf = (title: string) => sections.find((text) => text.startsWith(`${title}\n`)) ?? '';
  const shared = sectionOf('Flags of most commands');
  const withoutMarkup = (text: string) => text.replace(/[`\\]/g, '').replaceAll('&lt;', '<');
  const flagsIn = (text: string) =>
    namesIn(text).flatMap((name) => /^--([\w-]+)/.exec(name)?.[1] ?? []);

  const all = Object.entries<CommandDefinition>(commands).map(([name, command]) => {
    const forms = [...(command.needsVerb ? [] : [command]), ...Object.values(command.verbs ?? {})];
    const flags = forms.flatMap(({ flags }) => Object.entries(flags));
    return { name, flags, forms: [command, ...forms], text: sectionOf(name) };
  });

  test.each(['now, a duration from now', 'accept-new retries', 'firestore.indexes.json; a query'])(
    'keeps the case of the literal value in "%s"',
    (description) => {
      const rows = withoutMarkup(sections.join('')).split('\n');
      expect(rows.filter((row) => row.includes(`| ${description}`))).toHaveLength(1);
    },
  );

  test.each(all)('has one row for each flag of $name, with its default', ({ flags, text }) => {
    expect(flagsIn(text)).toEqual([...new Set(flagsIn(text))]);
    const rows = withoutMarkup(text + shared).split('\n');
    for (const [name, flag] of flags) {
      const row = rows.find((each) => each.startsWith(`| --${name} `));
      const parts = [flag.default ?? '', ...(flag.choices ?? []), ...flag.about.split(/[:;] /)];
      for (const part of parts)
        expect(row, name).toContain(withoutMarkup(part).replace(/^or (?=[A-Z])/, '$'));
    }
  });

  test.each(all)('has every note, variable and exit code of $name', ({ forms, text }) => {
    const sentences = forms.flatMap(({ notes = '' }) => notes.split(/\.(?:\s+|$)/));
    const shown = withoutMarkup(text + shared);
    expect(
      sentences.filter((each) => !shown.includes(withoutMarkup(each).replace(/^Exit code /, ''))),
    ).toEqual([]);
  });
});

describe('docs/reference/settings.md', () => {
  const listed = namesIn(textOf('docs/reference/settings.md'));

  test('lists exactly the variables that the programs read', () => {
    const read = new Set(Object.values(readers).flatMap((variables) => [...variables]));
    expect([...read].filter((name) => !listed.includes(name))).toEqual([]);
    expect(listed.filter((name) => /^[A-Z][A-Z0-9_]+$/.test(name) && !read.has(name))).toEqual([]);
    expect(read.size).toBeGreaterThan(50);
  });

  test('lists each variable once', () => {
    const variables = listed.filter((name) => /^[A-Z]/.test(name));
    expect(variables).toEqual([...new Set(variables)]);
  });

  test('says that fifo reads all that dedup reads', () => {
    expect(nonEmpty([...readers.dedup]).filter((name) => !readers.fifo.has(name))).toEqual([]);
  });

  test('lists every setting and option', () => {
    const text = textOf('docs/reference/settings.md');
    expect(Object.keys(settings).filter((name) => !listed.includes(name))).toEqual([]);
    expect(
      nonEmpty(options)
        .filter(({ name }) => !text.includes(`\`${name}\``))
        .map(({ name }) => name),
    ).toEqual([]);
  });

  test('is checked against every option table in src/shared', () => {
    const found = ourFiles('src/shared').flatMap((path) =>
      [...textOf(path).matchAll(/^export const (\w+Options) = \{/gm)].map(([, name]) => name),
    );
    expect(found.sort()).toEqual([...new Set(options.map(({ table }) => table))].sort());
  });
});

test('docs/reference/errors.md lists each error code and whether it causes a dead letter', () => {
  const rows = new Map(
    [...textOf('docs/reference/errors.md').matchAll(/^\| `([A-Z_]+)` \| (.*) \|$/gm)].map(
      ([, code = '', fate = '']) => [code, fate],
    ),
  );
  const isDeadLetter = (fate: string) => /^dead letter/.test(fate);
  expect(Object.fromEntries([...rows].map(([code, fate]) => [code, isDeadLetter(fate)]))).toEqual(
    Object.fromEntries(
      Object.entries(errorCodes).map(([code, { fate }]) => [code, fate === 'deadLetter']),
    ),
  );
});

const documents = nonEmpty(ourFiles().filter((path) => path.endsWith('.md')));

/** The anchors that GitHub gives the headings of a page, and the page's explicit anchors. */
function anchorsOf(page: string): ReadonlySet<string> {
  const seen = new Map<string, number>();
  const text = textOf(page).replace(/```[\s\S]*?```/g, '');
  const anchors = [...text.matchAll(/^#+ +(.*)$/gm)].map(([, heading = '']) => {
    const slug = heading
      .replace(/\[([^\]]*)\]\([^)]*\)/g, '$1')
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\s_-]/gu, '')
      .replaceAll(' ', '-');
    const times = seen.get(slug) ?? 0;
    seen.set(slug, times + 1);
    return times === 0 ? slug : `${slug}-${times}`;
  });
  const explicit = [...text.matchAll(/<a id="([\w-]+)">/g)].map(([, id = '']) => id);
  return new Set([...anchors, ...explicit]);
}

const linksOf = (text: string): readonly string[] =>
  [...text.replace(/```[\s\S]*?```|`[^`\n]*`/g, '').matchAll(/\]\(([^)\s]+)\)/g)].map(
    ([, link = '']) => link,
  );

/** The links on a page whose target file or heading does not exist in the repository. */
function deadLinksIn(page: string, text = textOf(page)): readonly string[] {
  return linksOf(text).filter((link) => {
    if (/^[a-z]+:/.test(link)) return false;
    const [path = '', anchor] = link.split('#');
    const target = path === '' ? page : posix.join(posix.dirname(page), path).replace(/\/$/, '');
    if (!files.some((file) => file === target || file.startsWith(`${target}/`))) return true;
    return anchor !== undefined && !anchorsOf(target).has(anchor);
  });
}

describe('documents', () => {
  test.each(documents)('%s has no broken link', (page) => {
    expect(deadLinksIn(page)).toEqual([]);
  });

  test('in docs/ are all listed in the index of the manual or of the internals', () => {
    const indexes = ['docs/README.md', 'docs/internals/README.md'];
    const listed = indexes.flatMap((index) =>
      linksOf(textOf(index)).map((link) =>
        posix.join(posix.dirname(index), link.replace(/#.*/, '')),
      ),
    );
    expect(pages.filter((page) => ![...indexes, ...listed].includes(page))).toEqual([]);
  });

  test('in the package link only to packaged files', () => {
    const contained = [...(JSON.parse(textOf('package.json')).files as string[]), 'README.md'];
    const isListed = (path: string) =>
      contained.some((file) => path === file || path.startsWith(`${file}/`));
    const isContained = (path: string) => isListed(path) && !isListed(`!${path}`);
    const outside = nonEmpty(documents.filter(isContained)).flatMap((page) =>
      linksOf(textOf(page))
        .filter((link) => !/^([a-z]+:|#)/.test(link))
        .map((link) => posix.join(posix.dirname(page), link.replace(/#.*/, '')))
        .filter((target) => !isContained(target.replace(/\/$/, '')))
        .map((target) => `${page} links to ${target}`),
    );
    expect(outside).toEqual([]);
  });

  test('the rule flags links to missing files and headings', () => {
    const text =
      '[a](#connect) [b](#begin) [c](../internals/facts.md) [d](../fact.md) [e](../internals) [f](https://example.com) `[g](h)`';
    expect(deadLinksIn('docs/reference/api.md', text)).toEqual(['#begin', '../fact.md']);
  });

  test.each(documents)('%s mentions only existing files', (page) => {
    const named = [
      ...textOf(page).matchAll(
        /`((?:src|test|functions|appengine|terraform|docs|examples|tools)\/[\w./-]+\.\w+)`/g,
      ),
    ];
    expect(
      named.flatMap(([, path = '']) =>
        files.includes(path) || files.includes(posix.join(posix.dirname(page), path)) ? [] : [path],
      ),
    ).toEqual([]);
  });

  test.each(pages.filter((page) => !/^docs\/reference\/(low-level-)?api\.md$/.test(page)))(
    '%s takes code blocks longer than three lines from example files',
    (page) => {
      const blocks = [
        ...textOf(page).matchAll(/(<!-- example: \S+ -->\n\n)?```(?:ts|js)\n([\s\S]*?)```/g),
      ];
      expect(
        blocks.flatMap(([, marker, code = '']) =>
          marker || code.trimEnd().split('\n').length <= 3 ? [] : [code],
        ),
      ).toEqual([]);
    },
  );
});

test('no deployable uses the replay option', () => {
  const code = ['functions', 'appengine', 'src/runtime']
    .flatMap((folder) => ourFiles(folder))
    .map(textOf);
  expect(code.filter((text) => /\breplay:(?! Replay\b)/.test(text))).toEqual([]);
  expect(code.length).toBeGreaterThan(10);
});
