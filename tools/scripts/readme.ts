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
const programNames = [
  'connect',
  'dedup',
  'fifo',
  'delay',
  'release',
  'relay',
  'doctor',
] as const satisfies readonly Program[];
type Reader = (typeof programNames)[number];

/** The variables that each program reads. */
export type Readers = Readonly<Record<Reader, ReadonlySet<string>>>;

export const readers = Object.fromEntries(
  programNames.map((program) => [program, variablesReadBy(program)]),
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

/** A variable, with its cells for the programs that read it. */
type Variable = {
  readonly name: string;
  readonly defaultIn: (program: Reader) => string;
  readonly values: string;
  readonly about: string;
};

function textVariable(name: keyof typeof settings): Variable {
  const setting: {
    about: string;
    default?: string;
    requiredBy?: readonly Program[];
    oneOf?: readonly string[];
  } = settings[name];
  const defaultIn = (program: Reader) => {
    // `connect` detects the project before it reads its settings.
    if (program === 'connect' && name === 'GOOGLE_CLOUD_PROJECT') return 'detected';
    if (setting.requiredBy?.includes(program)) return 'required';
    return setting.default ? code(setting.default) : '';
  };
  return {
    name,
    defaultIn,
    values: (setting.oneOf ?? []).filter(Boolean).map(code).join(', '),
    about: setting.about,
  };
}

/**
 * The variables of a numeric option. `everyEnv` sets the same option for every feature, and the
 * feature's own variable overrides it.
 */
function numericVariables(option: Option): readonly Variable[] {
  const { env, everyEnv } = option;
  const suffix = `Option: ${code(option.name)}.`;
  const main: Variable = {
    name: everyEnv ?? env,
    defaultIn: (program) => code(programTable[program].preset.defaults[env] ?? option.default),
    values: range(option),
    about: `${option.about} ${suffix}`,
  };
  if (!everyEnv) return [main];
  return [
    main,
    { ...main, name: env, defaultIn: () => '', about: `Overrides ${code(everyEnv)}. ${suffix}` },
  ];
}

/** Every variable once, strings before numbers. */
const variables = [
  ...(Object.keys(settings) as (keyof typeof settings)[]).map(textVariable),
  ...options.flatMap(numericVariables),
].filter(({ name }, index, all) => all.findIndex((other) => other.name === name) === index);

/** The default in each of the programs, such as "required for delay, release". */
function defaultsOf({ defaultIn }: Variable, programs: readonly Reader[]): string {
  const defaults = [...new Set(programs.map(defaultIn))];
  if (defaults.length === 1) return defaults.join();
  return defaults
    .filter(Boolean)
    .map(
      (value) => `${value} for ${programs.filter((each) => defaultIn(each) === value).join(', ')}`,
    )
    .join('; ');
}

const libraryRow = (option: Option): string =>
  row(
    functionsByOptionTable[option.table] ?? '',
    code(option.name),
    code(option.default),
    range(option),
    option.about,
  );

/** The tables of `docs/reference/settings.md`, in which each variable has one row. */
function variableTables(readers: Readers): Readonly<Record<string, readonly string[]>> {
  const programs = programNames.filter((program) => program !== 'doctor');
  const listed = variables.map((variable) => {
    const readBy = programs.filter((program) => readers[program].has(variable.name));
    // `fifo` reads all variables of `dedup`, and `doctor` reads those of the program that it checks.
    const owners = readBy.filter((program) => program !== 'fifo' || !readBy.includes('dedup'));
    const isOfDoctor = readBy.length === 0 && readers.doctor.has(variable.name);
    return { ...variable, readBy, owners: isOfDoctor ? ['doctor'] : owners };
  });
  const shared = listed
    .filter(({ owners }) => owners.length > 1)
    .toSorted((a, b) => Number(b.owners.includes('connect')) - Number(a.owners.includes('connect')))
    .map((each) =>
      row(
        code(each.name),
        each.readBy.length === programs.length ? 'all' : each.readBy.join(', '),
        defaultsOf(each, each.readBy),
        each.values,
        each.about,
      ),
    );
  const ownRows = (program: Reader) =>
    listed
      .filter(({ owners }) => owners.join() === program)
      .map(({ name, defaultIn, values, about }) =>
        row(code(name), defaultIn(program), values, about),
      );
  return {
    'settings: shared': shared,
    ...Object.fromEntries(
      programNames.map((program) => [`settings: ${program}`, ownRows(program)]),
    ),
    'settings: library': options
      .filter(({ env }) => !programs.some((program) => readers[program].has(env)))
      .map(libraryRow),
  };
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
  return {
    ...variableTables(readers),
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
