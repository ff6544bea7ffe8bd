import {
  type CommandDefinition,
  commands,
  type Flag,
} from '../../src/cli/command-line/definitions.ts';
import { code, escaped, table } from './markdown.ts';

/** One way to call a command: a verb, or the command without a verb. */
export type Form = CommandDefinition & { readonly name: string };

/**
 * Help is plain text, so flags, variables and JSON are marked as code here. The case is kept,
 * because a text may start with a literal value such as `now`.
 */
export const markdownOf = (text: string): string =>
  escaped(
    text.replace(
      /`[^`]*`|--[a-z][a-z-]*|\b(?:[A-Z]+_[A-Z_*]+|CONSUMER|SUBSCRIPTION|STORE)|\{\S+\}/g,
      (match) => (match.startsWith('`') ? match : code(match)),
    ),
  );

export const namesOf = (forms: readonly Form[]): string =>
  forms.map(({ name }) => code(name)).join(', ');

const sharedFlags = Object.entries<Flag>(commands.status.flags).filter(([name]) =>
  ['project', 'database-url', 'database-schema', 'json'].includes(name),
);

const isShared = (name: string, flag: Flag): boolean =>
  sharedFlags.some(([sharedName, shared]) => sharedName === name && shared === flag);

/** The flags that the help of a form shows, without those that the page lists once. */
const ownFlagsOf = ({ flags }: Form) =>
  Object.entries(flags).filter(([name, flag]) => !isShared(name, flag));

function cellsOf(name: string, flag: Flag) {
  const value = flag.value && (flag.bare === undefined ? ` ${flag.value}` : ` [${flag.value}]`);
  const [prefix = '', variable] = /^or ([A-Z_]+): /.exec(flag.about) ?? [];
  const preset = variable ? `$${variable}` : flag.default;
  const choices = flag.choices ? `. Values: ${flag.choices.map(code).join(', ')}` : '';
  return {
    usage: code(`--${name}${value ?? ''}`),
    preset: preset ? code(preset) : '',
    description: markdownOf(flag.about.slice(prefix.length)) + choices,
  };
}

export const sharedFlagsTable = (): string =>
  table(
    ['Flag', 'Default', 'Description'],
    sharedFlags.map(([name, flag]) => Object.values(cellsOf(name, flag))),
  );

/** The row of a flag. Where a verb describes the flag differently, the row adds the difference. */
function flagRow(name: string, forms: readonly Form[]): readonly string[] {
  const uses = forms.flatMap((form) =>
    ownFlagsOf(form).flatMap(([each, flag]) =>
      each === name ? { form, ...cellsOf(name, flag) } : [],
    ),
  );
  const [first] = uses;
  if (!first) return [];
  const { usage, preset, description } = first;
  const differences = uses
    .filter((use) => !description.startsWith(use.description))
    .map((use) => `For ${code(use.form.name)}: ${use.description.replace(`${description}; `, '')}`);
  const users = uses.length === forms.length ? 'all' : namesOf(uses.map(({ form }) => form));
  return [usage, forms.length > 1 ? users : '', preset, [description, ...differences].join('. ')];
}

/** One row for each flag of a command, whichever of its verbs accept the flag. */
export function flagsTable(forms: readonly Form[]): string {
  const names = new Set(forms.flatMap(ownFlagsOf).map(([name]) => name));
  return table(
    ['Flag', 'For', 'Default', 'Description'],
    [...names].map((name) => flagRow(name, forms)),
  );
}
