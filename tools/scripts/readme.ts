import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { faultKinds } from '../../src/emulator/core/faults.ts';
import { programs as programTable } from '../../src/runtime/config/config.ts';
import { type Program, settings } from '../../src/runtime/config/settings.ts';
import type { OptionTable } from '../../src/shared/core/options.ts';
import { costTables } from './cost-tables.ts';
import { code, row } from './markdown.ts';
import { referencePages } from './reference.ts';
import { optionTables, variablesReadBy } from './settings-read.ts';
import { writeTerraform } from './terraform-readme.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));

/** The pages of the manual. `npm run readme` updates their examples and generated tables. */
export const pages: readonly string[] = [
  'README.md',
  ...readdirSync(`${root}docs`, { recursive: true, encoding: 'utf8' }).flatMap((path) =>
    path.endsWith('.md') ? [`docs/${path}`] : [],
  ),
];

/**
 * The programs that have a table in `docs/reference/settings.md`. Other commands list their
 * variables in `--help`.
 */
const readerNames = {
  dedup: 'dedup',
  fifo: 'fifo',
  delay: 'delay',
  release: 'release',
  relay: 'relay',
  connect: 'connect',
  doctor: 'doctor',
} satisfies Partial<Record<Program, string>>;
type Reader = keyof typeof readerNames;

/** The variables that each program reads. */
export type Readers = Readonly<Record<Reader, ReadonlySet<string>>>;

export const readers = Object.fromEntries(
  (Object.keys(readerNames) as Reader[]).map((program) => [program, variablesReadBy(program)]),
) as Readers;

export const options = Object.entries(optionTables).flatMap(([table, of]) =>
  Object.entries(of).map(([name, option]) => ({ table, name, ...option })),
);
type Option = (typeof options)[number];

/** For the option tables that no deployable reads, the functions that accept those options. */
const functionsByOptionTable: Readonly<Record<string, string>> = {
  dedupOptions: '`createDedup`, `createIdempotent`',
  versionedOptions: '`createVersioned`',
  pullOptions: '`startPull`',
  outboxOptions: '`createSequencer`',
};

const range = ({ min, max }: OptionTable[string]): string => `${min} to ${max}`;

function settingRow(name: keyof typeof settings, program: Reader): string {
  const setting: {
    about: string;
    default?: string;
    requiredBy?: readonly Program[];
    oneOf?: readonly string[];
  } = settings[name];
  const preset = setting.requiredBy?.includes(program)
    ? 'required'
    : setting.default
      ? code(setting.default)
      : '';
  // `connect` detects the project before it reads its settings.
  const isDetected = program === 'connect' && name === 'GOOGLE_CLOUD_PROJECT';
  return row(
    code(name),
    isDetected ? 'detected' : preset,
    (setting.oneOf ?? []).map(code).join(', '),
    setting.about,
  );
}

/**
 * A variable that sets the same option for every feature. A feature's own variable overrides it.
 */
const everyRow = ({ everyEnv = '', ...option }: Option): string =>
  row(
    code(everyEnv),
    code(option.default),
    range(option),
    `${option.about} Option: ${code(option.name)}.`,
  );
const optionRow = ({ everyEnv, ...option }: Option, program: Reader): string =>
  everyEnv
    ? row(
        code(option.env),
        '',
        range(option),
        `Overrides ${code(everyEnv)}. Option: ${code(option.name)}.`,
      )
    : row(
        code(option.env),
        code(programTable[program].preset.defaults[option.env] ?? option.default),
        range(option),
        `${option.about} Option: ${code(option.name)}.`,
      );
const libraryRow = (option: Option): string =>
  row(
    functionsByOptionTable[option.table] ?? '',
    code(option.name),
    code(option.default),
    range(option),
    option.about,
  );

/** The rows of the variables for which `isListed` holds, strings before numbers. */
function variableRows(program: Reader, isListed: (variable: string) => boolean): readonly string[] {
  const texts = Object.keys(settings) as (keyof typeof settings)[];
  const rows = [
    ...texts.filter(isListed).map((name) => settingRow(name, program)),
    ...options.filter(({ everyEnv }) => everyEnv !== undefined && isListed(everyEnv)).map(everyRow),
    ...options.filter(({ env }) => isListed(env)).map((option) => optionRow(option, program)),
  ];
  return [...new Set(rows)];
}

type Manifest = {
  readonly peerDependencies: Readonly<Record<string, string>>;
  readonly peerDependenciesMeta: Readonly<Record<string, unknown>>;
};

function clientRows(): readonly string[] {
  const { peerDependencies, peerDependenciesMeta }: Manifest = JSON.parse(
    readFileSync(`${root}package.json`, 'utf8'),
  );
  return Object.entries(peerDependencies).map(([name, range]) =>
    row(
      code(name),
      range.replaceAll(' || ', ', '),
      name in peerDependenciesMeta ? 'if you use it' : 'always',
    ),
  );
}

/** The rows of each table that a page has between `<!-- NAME -->` and `<!-- end -->`. */
export function tablesOf(readers: Readers): Readonly<Record<string, readonly string[]>> {
  const { connect, doctor, ...programs } = readers;
  const all = Object.values(programs);
  const isReadByAll = (variable: string) => all.every((read) => read.has(variable));
  const ofProgram = (program: Reader, above?: Reader) => {
    const isAbove = (variable: string) =>
      isReadByAll(variable) || (above !== undefined && readers[above].has(variable));
    return [
      `settings: ${readerNames[program]}`,
      variableRows(program, (name) => readers[program].has(name) && !isAbove(name)),
    ] as const;
  };
  return {
    'settings: all': variableRows('dedup', isReadByAll),
    ...Object.fromEntries([
      ofProgram('dedup'),
      ofProgram('fifo', 'dedup'),
      ofProgram('delay'),
      ofProgram('release'),
      ofProgram('relay'),
    ]),
    'settings: connect': variableRows('connect', (name) => connect.has(name)),
    'settings: doctor': variableRows(
      'doctor',
      (name) => doctor.has(name) && ![connect, ...all].some((read) => read.has(name)),
    ),
    'settings: library': options
      .filter(({ env }) => !all.some((read) => read.has(env)))
      .map(libraryRow),
    ...Object.fromEntries(
      Object.entries(costTables).map(([name, rows]) => [name, rows.map((cells) => row(...cells))]),
    ),
    clients: clientRows(),
    faults: Object.entries(faultKinds).map(([kind, meaning]) => row(code(kind), meaning)),
  };
}

/** Updates the examples of a page from their files, and its tables from the code. */
export function renderPage(text: string, tables: ReturnType<typeof tablesOf>): string {
  return text
    .replace(
      /<!-- example: (\S+\.(m?[jt]s|py|sh|yaml|prisma)) -->\n(?:\n```\w+\n[\s\S]*?```\n)?/g,
      (_, file, extension) => {
        const shown = readFileSync(root + file, 'utf8').trimEnd();
        return `<!-- example: ${file} -->\n\n\`\`\`${extension.replace(/^m/, '')}\n${shown}\n\`\`\`\n`;
      },
    )
    .replace(/(<!-- ([\w: ]+) -->\n\|.*\n\|.*\n)(?:\|.*\n)*(?=<!-- end -->)/g, (_, head, name) => {
      const rows = tables[name];
      if (!rows)
        throw new Error(
          `no table is called "${name}"; there are ${Object.keys(tables).join(', ')}`,
        );
      return head + rows.map((line) => `${line}\n`).join('');
    });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  for (const [page, render] of Object.entries(referencePages)) writeFileSync(root + page, render());
  const tables = tablesOf(readers);
  for (const page of pages)
    writeFileSync(root + page, renderPage(readFileSync(root + page, 'utf8'), tables));
  await writeTerraform();
}
