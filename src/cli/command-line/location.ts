import {
  type DatabaseFlags,
  type PostgresAddress,
  publicUrlOf,
} from '../../runtime/config/decide-database.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { type DatabaseFlagValues, databaseFlagsOf, type PlaceFlags } from './database-flags.ts';

/**
 * The variables and flags that a suggested command needs, beyond the shell's environment, to reach
 * the same data as the current command. Both may be empty.
 */
export type Location = {
  readonly variables?: string | undefined;
  /** Each with its value, such as `--project shop`. */
  readonly flags?: readonly string[] | undefined;
};

/** The Postgres URL for a suggested command, quoted for the shell and without its password. */
export const urlWordOf = ({ url }: PostgresAddress, given: DatabaseFlags): string =>
  given.url === undefined ? '"$DATABASE_URL"' : quoted(publicUrlOf(url) ?? 'URL');

export const databaseWordsOf = (address: PostgresAddress | undefined, given: PlaceFlags) => [
  ...(given.project === undefined ? [] : [`--project ${given.project}`]),
  ...(address && given.url !== undefined ? [`--database-url ${urlWordOf(address, given)}`] : []),
  ...(address && given.schema !== undefined ? [`--database-schema ${address.schema}`] : []),
];

/** The `Location` that repeats this command's project and database flags. */
export const locationOf = (
  { postgres }: { readonly postgres: PostgresAddress | undefined },
  flags: DatabaseFlagValues,
): Location => ({ flags: databaseWordsOf(postgres, databaseFlagsOf(flags)) });

/** `migrate` refuses what it would not use: a project on Postgres, and a URL for printing. */
const appliesTo = (command: string) => (flag: string) =>
  !/^npx pubsub-toolkit migrate(?! --firestore)/.test(command) ||
  flag.startsWith('--database-schema') ||
  (flag.startsWith('--database-url') && !command.includes(' --print'));

/**
 * Adds the variables and flags that select the project and database to a suggested
 * `npx pubsub-toolkit` command. Any other command, such as `gcloud`, is returned unchanged.
 */
export const located = (command: string, { variables, flags = [] }: Location): string =>
  command.replace(
    /^(\w+=\w+ )?npx pubsub-toolkit ((streams|delay|dead-letters|consumer|subscriptions) )?[\w-]+/,
    (words) => [variables, words, ...flags.filter(appliesTo(command))].filter(Boolean).join(' '),
  );
