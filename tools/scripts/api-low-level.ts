import { readFileSync } from 'node:fs';
import { idsOnMainPage } from './api.ts';
import { firstSentenceOf, proseOf } from './api-docstrings.ts';
import { entries } from './api-entries.ts';
import { type Declaration, idOf, isType } from './api-sources.ts';
import { code, paragraphs, table } from './markdown.ts';
import { numericOptionsTable, typesOnOptionsPage } from './reference-options.ts';
import { optionTables } from './settings-read.ts';

/**
 * Stored records and plumbing, which are exported only because other exported types refer to them.
 */
const internalTypes =
  'Counter Cursor DedupRecord DelayRecord Entry LatenessHour RelayLease SweepPlaces'.split(' ');

/** The label of the list that names an export, or `undefined` if the export has a row. */
function listOf(declaration: Declaration): string | undefined {
  const { name } = declaration;
  if (internalTypes.includes(name)) return 'Internal types';
  if (typesOnOptionsPage.includes(name)) return 'Described under [options](options.md)';
  if (idsOnMainPage.has(idOf(declaration))) return 'Described in the [main API](api.md)';
  return isType(declaration) && descriptionOf(declaration) === '' ? 'Other types' : undefined;
}

/** The features that no guide describes in full. Their whole docstrings are on the page. */
const describedInFull = 'createIdempotent idempotencyKey createOnce createVersioned calendar'.split(
  ' ',
);

const descriptionOf = ({ docs }: Declaration): string => firstSentenceOf(docs.find(Boolean) ?? '');

function indexRow(declaration: Declaration): readonly string[] {
  const { name } = declaration;
  const link = `[${code(name)}](#${name.toLowerCase()})`;
  return [describedInFull.includes(name) ? link : code(name), descriptionOf(declaration)];
}

/** The index of an entry point: its functions and values, and then its types. */
function entrySection({ name, exported }: (typeof entries)[number]): string {
  const described = exported.filter((each) => listOf(each) === undefined);
  const labels = [...new Set(exported.flatMap((each) => listOf(each) ?? []))];
  return paragraphs(
    `### ${name}`,
    table(['Export', 'Description'], described.filter((each) => !isType(each)).map(indexRow)),
    table(['Type', 'Description'], described.filter(isType).map(indexRow)),
    ...labels.map(
      (label) => `${label}: ${namesOf(exported.filter((each) => listOf(each) === label))}.`,
    ),
  );
}

const featureSections = (): readonly string[] =>
  entries.flatMap(({ name: entry, exported }) =>
    exported
      .filter(({ name }) => describedInFull.includes(name))
      .map(({ name, docs }) =>
        paragraphs(`### ${name}`, `Import from ${code(entry)}.`, ...docs.map(proseOf)),
      ),
  );

const namesOf = (declarations: readonly Declaration[]): string =>
  declarations.map(({ name }) => code(name)).join(', ');

const marker =
  '<!-- The rest of this page is generated from the source by `npm run readme`. Do not edit it. -->';

/** The examples at the top of the page, which are written by hand. */
function introduction(): string {
  const page = new URL('../../docs/reference/low-level-api.md', import.meta.url);
  const [text, generated] = readFileSync(page, 'utf8').split(marker);
  if (generated === undefined) throw new Error(`${page.pathname} lacks the line ${marker}`);
  return text + marker;
}

/** `docs/reference/low-level-api.md`: the examples, and an index of every export. */
export function renderLowLevelApi(): string {
  const page = paragraphs(
    introduction(),
    '## Standalone features',
    ...featureSections(),
    '## All exports',
    "The exports are listed by entry point. For signatures, members and full descriptions, see your editor or the package's `.d.ts` files.",
    ...entries.map(entrySection),
    '## Numeric options',
    'A component takes these in its `options` member.',
    ...Object.entries(optionTables).flatMap(([name, options]) => [
      `### Options for ${name.replace(/Options$/, '')} components`,
      numericOptionsTable(options),
    ]),
  );
  return `${page}\n`;
}
