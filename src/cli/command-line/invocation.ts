import type { Environment } from '../../shared/core/options.ts';
import type { CommandName, commands, Flag, Flags } from './definitions.ts';
import type { Dialog } from './dialog.ts';

type FlagValue<F extends Flag> = F extends { type: 'boolean' }
  ? boolean
  : F extends { multiple: true }
    ? readonly string[]
    : string | (F extends { default: string } ? never : undefined);
type FlagValues<F extends Flags> = { readonly [Name in keyof F]: FlagValue<F[Name]> };

/** A parsed command line, typed from the command's definition. */
export type Invocation<Name extends CommandName> = {
  readonly name: Name;
  readonly verb: (typeof commands)[Name] extends { verbs: infer Verbs; needsVerb: true }
    ? keyof Verbs
    : string | undefined;
  readonly operands: readonly string[];
  readonly flags: FlagValues<(typeof commands)[Name]['flags']>;
  /** Added by `runCli`. */
  readonly dialog?: Dialog;
};

/** What a command gets beside its command line. */
export type Context = {
  readonly environment: Environment;
  readonly print: (line: string) => void;
  /** Sets the current step of the progress line. */
  readonly say: (step: string) => void;
  /** Prints a result: `answer` with `--json`, otherwise the lines. */
  readonly report: (answer: object, lines: readonly string[]) => void;
};

type DatabaseCommandName =
  | 'status'
  | 'message'
  | 'restored'
  | 'erase'
  | 'consumer'
  | 'dead-letters'
  | 'redrive'
  | 'streams'
  | 'subscriptions'
  | 'delay'
  | 'relay';

/** The parsed command line of any command that works on the toolkit's database. */
export type DatabaseCall = { [One in DatabaseCommandName]: Invocation<One> }[DatabaseCommandName];
