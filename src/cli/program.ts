import { parseArgs } from 'node:util';
import { Command, Option } from 'commander';
import { system } from '../shared/core/time.ts';
import { type CommandDefinition, type CommandName, commands, type Flag } from './common/definitions.ts';
import { failureOf, UsageError } from './common/failure.ts';
import { ownPackage } from './common/package-folder.ts';
import { createProgress, type Progress } from './progress.ts';

/** Resolves to the exit code, if to a number. @param args of the command alone, its verb first */
type Run = (args: string[], progress: Progress) => Promise<unknown>;

// Loaded by need: the emulator must not wait for what the other commands import.
const runs: Readonly<Record<CommandName, Run>> = {
  doctor: async (args, { print, say }) => (await import('./doctor/command.ts')).runDoctor(args, process.env, print, say),
  emulator: async (args) => (await import('./emulator.ts')).runEmulator(args),
  console: async (args) => (await import('./console.ts')).runConsole(args),
  demo: async (args) => (await import('./demo.ts')).startDemo(['demo', ...args]),
  redrive: async (args, { print }) => (await import('./redrive/command.ts')).runRedrive(args, process.env, print),
  fifo: async (args, { print }) => (await import('./fifo.ts')).runFifo(args, process.env, print),
  delay: async (args, { print }) => (await import('./delay/command.ts')).runDelay(args, process.env, print),
  plan: async (args, { print }) => (await import('./plan/command.ts')).runPlan(args, print),
  relay: async (args, { print, begin }) => {
    if (args.includes('--once')) begin('relay: publishing what the outbox holds');
    return (await import('./relay.ts')).runRelay(args, process.env, print);
  },
  completion: async (args) => (await import('./completion.ts')).runCompletion(args),
};

/** Scripts test for 1 where these cannot run; whatever came after them tells that from bad news by 2. */
const endsWithOne: readonly string[] = ['emulator', 'demo', 'redrive', 'fifo', 'delay', 'relay'];

/**
 * Runs the command that the words ask for, and ends the process: by its exit code, or with one sentence or line of JSON that says why it could not
 * run.
 */
export async function main(argv: readonly string[], overrides: Partial<typeof runs> = {}): Promise<void> {
  for (const output of [process.stdout, process.stderr]) output.on('error', unlessReaderLeft);
  const words = verbFirst(argv);
  const [name = ''] = words;
  const terminal = process.stderr.isTTY ? (text: string) => void process.stderr.write(text) : undefined;
  const progress = createProgress({ clock: system.clock, print: console.log, terminal });
  let code = 0;
  const program = programOf(async (command, doing) => {
    if (doing !== undefined) progress.begin(`${command}: ${doing}`);
    const ended = await { ...runs, ...overrides }[command](words.slice(1), progress);
    if (typeof ended === 'number') code = ended;
  });
  try {
    // What the shell asks at each press of the tab key.
    if (name === 'complete') (await import('@bomb.sh/tab/commander')).default(program);
    if (words.length === 0) program.outputHelp();
    else await program.parseAsync(words, { from: 'user' });
  } catch (error) {
    progress.end();
    // Commander ends so, too, once it has shown help or the version.
    if (Object(error).exitCode === 0) return;
    code = endsWithOne.includes(name) ? 1 : 2;
    const { code: about, message } = failureOf(told(error, name));
    if (asksForJson(words)) console.log(JSON.stringify({ error: { code: about, message } }));
    else console.error(`pubsub-toolkit${definitionOf(name) ? ` ${name}` : ''}: ${message}`);
  }
  progress.end();
  // A client that cannot reach its service may try for minutes after the command has given up.
  process.stdout.write('', () => process.exit(code));
}

/** A reader may leave early, as `head` does. The command goes on to its own end: it may be half way through its writes. */
function unlessReaderLeft(error: NodeJS.ErrnoException): void {
  if (error.code !== 'EPIPE') throw error;
}

const definitionOf = (name: string): CommandDefinition | undefined =>
  Object.hasOwn(commands, name) ? commands[name as CommandName] : undefined;

const asksForJson = (words: readonly string[]): boolean => words.slice(0, words.indexOf('--') >>> 0).includes('--json');

/** A verb may stand behind its flags, as in `fifo --json status s`, or behind `help`; Commander wants it first. */
export function verbFirst([name = '', ...args]: readonly string[]): string[] {
  if (name === '') return args;
  if (name === 'help' && args.length > 0) return verbFirst([...args, '--help']);
  const plan = definitionOf(name);
  if (!plan?.verbs) return [name, ...args];
  const { tokens } = parseArgs({ args, options: plan.flags, strict: false, allowPositionals: true, tokens: true });
  const verb = tokens.find(({ kind }) => kind === 'positional');
  return verb ? [name, args[verb.index] ?? '', ...args.toSpliced(verb.index, 1)] : [name, ...args];
}

/** Every command of the commands as Commander takes it: it checks the words, and each command then reads them by the same flags. */
export function programOf(run: (command: CommandName, doing: string | undefined) => Promise<void>): Command {
  const program = new Command('pubsub-toolkit')
    .description('Google Cloud Pub/Sub delivered once, later and in order')
    .version(ownPackage().manifest.version, '-v, --version', 'the version of this package')
    .helpOption('-h, --help', 'shows this')
    .helpCommand('help [command]', 'what a command does, with its flags and examples')
    .enablePositionalOptions()
    .exitOverride()
    .configureOutput({ writeErr: () => {} });
  withExamples(program, [
    ['pubsub-toolkit emulator', 'everything on this machine; then, in another shell:'],
    ['eval "$(pubsub-toolkit emulator env)" && pubsub-toolkit doctor', 'says what is missing, and what mends it'],
  ]);
  for (const [name, plan] of Object.entries<CommandDefinition>(commands)) {
    const command = filled(program.command(name), plan);
    const act = ({ doing }: CommandDefinition) => run(name as CommandName, doing);
    for (const [verb, its] of Object.entries(plan.verbs ?? {}))
      filled(command.command(verb), its)
        // `fifo blocked` takes a word too many, and others say themselves what they take.
        .allowExcessArguments()
        .action(() => act(its));
    // Without an action Commander names the verb that may have been meant.
    if (!plan.needsVerb) command.action(() => act(plan));
  }
  return program;
}

const helpColumns = 80;

function filled(command: Command, { about, words, flags, idle = [], notes, examples, needsVerb }: CommandDefinition): Command {
  command.description(about);
  if (words) command.arguments(words);
  for (const [name, flag] of Object.entries(flags)) command.addOption(optionOf(name, flag).hideHelp(needsVerb || idle.includes(name)));
  if (notes) command.addHelpText('after', `\n${command.createHelp().boxWrap(notes, helpColumns)}`);
  return withExamples(command, examples);
}

function withExamples(command: Command, examples: CommandDefinition['examples']): Command {
  const lines = examples.map(([line, does]) => `  ${line}\n      ${does}`);
  return command.addHelpText('after', `\nExamples:\n${lines.join('\n')}`);
}

function optionOf(name: string, { type, value, bare, about, choices, default: own }: Flag): Option {
  const takes = bare === undefined ? `<${value}>` : `[${value}]`;
  const option = new Option(type === 'boolean' ? `--${name}` : `--${name} ${takes}`, about);
  // `choices()` would refuse what the command itself takes, such as another letter case.
  if (choices) option.argChoices = [...choices];
  return typeof own === 'string' ? option.default(own) : option;
}

/** What Commander found wrong, as one sentence. */
function told(error: unknown, name: string): unknown {
  const { code, message } = Object(error) as { readonly code?: unknown; readonly message?: unknown };
  if (!String(code).startsWith('commander.')) return error;
  const verbs = Object.keys(definitionOf(name)?.verbs ?? {}).join(', ');
  if (code === 'commander.help') return new UsageError(`it needs one of ${verbs}; --help tells what each does`);
  if (code === 'commander.excessArguments' && verbs !== '') return new UsageError(`the only word that it takes is ${verbs}`);
  const [what = '', meant] = String(message)
    .replace(/^error: /, '')
    .split('\n');
  if (code === 'commander.unknownCommand' && meant === undefined) return new UsageError(`${what}; --help tells what there is`);
  return new UsageError(meant === undefined ? what : `${what}; ${meant.replace(/^\(D(.*)\)$/, 'd$1')}`);
}
