import { embeddedOnly, production } from './explanations.ts';
import type { NumberedTests } from './numbered-tests.ts';
import { rewritten } from './statements.ts';

export type Row = {
  readonly number: number;
  readonly statement: string;
  readonly embedded: string;
  readonly google: string;
  readonly note: string;
};

const heading = `# Conformance

These statements test the behaviour in \`docs/internals/facts.md\`, whose sections the notes cite. A test's title has its statement's number, such as \`conformance 32\`.
Tests use Google's clients, unless a statement says "raw". \`npm run conformance\` writes this file from \`tools/scripts/conformance/\` and the test results.

- **embedded**: \`pass\` if every test of the statement passes.
- **Google's emulator**: \`pass\` if every applicable test passes, \`differs\` if one fails as the note says, and \`not applicable\` if no test can
  run there. Where it differs, the embedded emulator follows production, and the note names the source.

| N | statement | embedded | Google's emulator | note |
|---|---|---|---|---|
`;

/**
 * The note on a statement in the table. It depends only on the sources, and not on test results.
 */
export function noteOf(
  number: number,
  { differs = [], notApplicable = [] }: Partial<NumberedTests> = {},
): string {
  const { [number]: rewriting } = rewritten;
  const unasked = [
    ...notApplicable,
    ...(embeddedOnly[number] === undefined ? [] : [embeddedOnly[number]]),
  ];
  return [
    rewriting && `Rewritten: ${rewriting.reason}.`,
    differs.length > 0 &&
      `Google's emulator ${differs.join('; ')}. Production: ${production[number] ?? '?'}.`,
    unasked.length > 0 && `Not run on Google's emulator: ${unasked.join('; ')}.`,
  ]
    .filter(Boolean)
    .join(' ');
}

const cell = (text: string) => text.replaceAll('|', '\\|');

export const renderTable = (rows: readonly Row[]): string =>
  heading +
  rows
    .map(
      ({ number, statement, embedded, google, note }) =>
        `| ${number} | ${cell(statement)} | ${embedded} | ${google} | ${cell(note)} |\n`,
    )
    .join('');

/** Parses the rows of a file that `renderTable` wrote. */
export const readTable = (markdown: string): readonly Row[] =>
  [...markdown.matchAll(/^\| (\d+) \| (.*) \| (.*) \| (.*) \| (.*) \|$/gm)].map(
    ([, number, statement = '', embedded = '', google = '', note = '']) => ({
      number: Number(number),
      statement: statement.replaceAll('\\|', '|'),
      embedded,
      google,
      note: note.replaceAll('\\|', '|'),
    }),
  );
