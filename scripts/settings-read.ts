import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';
import { type Program, settings } from '../src/runtime/settings.ts';
import type { OptionTable } from '../src/shared/core/options.ts';
import { dedupOptions, versionedOptions } from '../src/shared/dedup/options.ts';
import { delayOptions } from '../src/shared/delay/options.ts';
import { fifoOptions } from '../src/shared/fifo/options.ts';
import { outboxOptions } from '../src/shared/outbox/options.ts';
import { pullOptions } from '../src/shared/transports/pull.ts';
import { nameOf, nodesOf, type SyntaxNode } from '../test/rules/source.ts';

export const optionTables: Readonly<Record<string, OptionTable>> = {
  dedupOptions,
  versionedOptions,
  pullOptions,
  fifoOptions,
  outboxOptions,
  delayOptions,
};

const entries: Readonly<Record<Program, string>> = {
  dedup: 'functions/dedup.ts',
  fifo: 'functions/fifo.ts',
  delay: 'functions/delay.ts',
  appengine: 'appengine/main.ts',
  redrive: 'src/cli/redrive/command.ts',
  relay: 'src/cli/relay.ts',
  fifoCommand: 'src/cli/fifo.ts',
  delayCommand: 'src/cli/delay/command.ts',
  connect: 'src/connect/open.ts',
};

/** What `connectDelay` makes of a variable for whoever needs it. */
const passedOnAs: Readonly<Record<string, string>> = { TARGET_TOPICS: 'targets', FINAL_TOPIC: 'finalTopic' };

/** Of no use to a deployable: results are kept for `replay`, which none has. */
const unused = new Set(['DEDUP_MAX_RESULT_BYTES']);

/** The variables that a program does something with: those that its own code takes out of the settings, once all that it never calls is left out. */
export async function variablesReadBy(program: Program): Promise<ReadonlySet<string>> {
  return variablesIn(await codeOf(entries[program]));
}

/** Without `settings.ts`, which checks every setting for every program, and without the console, which an emulator loads when somebody looks at it. */
async function codeOf(entry: string): Promise<string> {
  const isLeftOut = (id: string) => !/^[./]/.test(id) || /\/(settings|emulator-mount)\.ts$/.test(id);
  const built = await rolldown({ input: fileURLToPath(new URL(`../${entry}`, import.meta.url)), platform: 'node', external: isLeftOut });
  const { output } = await built.generate({ format: 'esm', codeSplitting: false });
  await built.close();
  return output[0].code;
}

/** @param code what is run, in JavaScript */
export function variablesIn(code: string): ReadonlySet<string> {
  const nodes = nodesOf(code);
  const taken = nodes.flatMap(namesTaken);
  const texts = taken.filter((name) => Object.hasOwn(settings, name) && taken.includes(passedOnAs[name] ?? name));
  const isFromEnvironment = (table: string) => nodes.some((node) => tableRead(node) === table && argumentsOf(node).length > 2);
  const numbers = Object.entries(optionTables)
    .filter(([table]) => isFromEnvironment(table))
    .flatMap(([table, options]) => {
      const used = nodes.flatMap((node) => optionsTaken(node, table, Object.keys(options)));
      return used.flatMap((name) => [options[name]?.env, options[name]?.everyEnv].filter((env) => env !== undefined));
    });
  return new Set([...texts, ...numbers.filter((name) => !unused.has(name))]);
}

const isNode = (value: unknown): value is SyntaxNode => typeof value === 'object' && value !== null && 'type' in value;
const listOf = (value: unknown): readonly SyntaxNode[] => (Array.isArray(value) ? value.filter(isNode) : []);
const argumentsOf = (node: SyntaxNode) => listOf(node.arguments);

/** `a` and `b` of `x.a` and of `{ b: c }` on the left. */
function namesTaken(node: SyntaxNode): string[] {
  if (node.type === 'MemberExpression' && !node.computed) return [nameOf(node.property)];
  return node.type === 'ObjectPattern' ? listOf(node.properties).map(({ key }) => nameOf(key)) : [];
}

/** The table of `readOptions(table, …)`. */
const tableRead = (node: unknown): string | undefined =>
  isNode(node) && node.type === 'CallExpression' && nameOf(node.callee) === 'readOptions' ? nameOf(argumentsOf(node)[0]) : undefined;

/** What is used of `readOptions(table, parts.options)`: the shells read a table as a whole, and the library takes out of it what it needs. */
function optionsTaken(node: SyntaxNode, table: string, all: readonly string[]): readonly string[] {
  const read = node.type === 'VariableDeclarator' ? node.init : node.object;
  if (tableRead(read) !== table || argumentsOf(read as SyntaxNode).length > 2) return [];
  if (node.type === 'MemberExpression') return namesTaken(node);
  const pattern = node.id as SyntaxNode;
  const isWhole = pattern.type === 'Identifier' || listOf(pattern.properties).some(({ type }) => type === 'RestElement');
  return isWhole ? all : namesTaken(pattern);
}
