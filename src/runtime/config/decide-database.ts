import {
  isPostgresUrl,
  mayMisplacePassword,
  urlFault,
} from '../../shared/backends/postgres/connection/url.ts';
import { defaultSchema } from '../../shared/backends/postgres/decide.ts';
import { schemaName, schemaNameRule } from '../../shared/backends/postgres/options.ts';
import { invalid } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';
import { readEnvironment, type Settings, withoutSecret } from './settings.ts';

/** `--database-url` and `--database-schema`. */
export type DatabaseFlags = {
  readonly url?: string | undefined;
  readonly schema?: string | undefined;
};

export type PostgresAddress = { readonly url: string; readonly schema: string };

/** The result of inspecting the database at DATABASE_URL. */
export type DatabaseProbe = 'schema' | 'no schema' | 'no driver' | 'unreachable, data in Firestore';

export type DatabaseChoice =
  | { readonly database: 'firestore'; readonly warning?: string }
  /**
   * `isImplied`: DATABASE_URL is the only sign of Postgres, and a program may set it for its own
   * data.
   */
  | {
      readonly database: 'postgres';
      readonly address: PostgresAddress;
      readonly isImplied: boolean;
    };

const storeOf = (environment: Environment): string => environment.STORE?.toLowerCase() ?? '';

const givenSchema = (environment: Environment, flags: DatabaseFlags): string =>
  flags.schema ?? (environment.DATABASE_SCHEMA || defaultSchema);

/** @throws INVALID_SETTINGS */
export function schemaOf(environment: Environment, flags: DatabaseFlags): string {
  const schema = givenSchema(environment, flags);
  if (schemaName.test(schema)) return schema;
  const name = flags.schema === undefined ? 'DATABASE_SCHEMA' : '--database-schema';
  throw invalid(
    `${name} is ${JSON.stringify(withoutSecret(schema))}; it must be ${schemaNameRule}`,
  );
}

/** @param askedBy what needs Postgres, for the error @throws INVALID_SETTINGS */
export function postgresAddressOf(
  environment: Environment,
  flags: DatabaseFlags,
  askedBy: string,
): PostgresAddress {
  const url = flags.url?.trim() ?? environment.DATABASE_URL ?? '';
  const name = flags.url === undefined ? 'DATABASE_URL' : '--database-url';
  if (url === '' && flags.url === undefined)
    throw invalid(`DATABASE_URL is not set; ${askedBy} needs it`);
  const fault = urlFault(url);
  if (fault) throw invalid(`${name} ${fault}`);
  return { url, schema: schemaOf(environment, flags) };
}

/**
 * Which database a command or the console uses. Errors and warnings never quote the URL, which may
 * hold a password.
 * @param look absent if the database was not inspected
 * @throws INVALID_SETTINGS if Postgres is asked for without a usable URL
 */
export function decideDatabase(
  environment: Environment,
  flags: DatabaseFlags = {},
  look?: DatabaseProbe,
): DatabaseChoice {
  const store = storeOf(environment);
  const askedBy =
    (flags.url !== undefined && '--database-url') ||
    (store === 'postgres' && 'STORE=postgres') ||
    (flags.schema !== undefined && '--database-schema');
  if (askedBy)
    return {
      database: 'postgres',
      address: postgresAddressOf(environment, flags, askedBy),
      isImplied: false,
    };
  const url = environment.DATABASE_URL ?? '';
  if (url === '' || store === 'firestore') return { database: 'firestore' };

  // With keys in Redis, STORE is already set to another value.
  const silence = store === '' ? 'set STORE=firestore' : 'unset DATABASE_URL';
  const ignored = (why: string, fix: string): DatabaseChoice => ({
    database: 'firestore',
    warning: `DATABASE_URL is ignored and Firestore is used, because ${why}. For Postgres, ${fix}; for Firestore without this warning, ${silence}`,
  });
  if (!isPostgresUrl(url))
    return ignored('it is not a Postgres URL', 'use a URL that begins with postgres://');
  if (environment.FIRESTORE_DATABASE)
    return ignored('FIRESTORE_DATABASE is set', 'set STORE=postgres');
  const schema = givenSchema(environment, flags);
  if (!schemaName.test(schema))
    return ignored(
      'DATABASE_SCHEMA is not a valid schema name for the toolkit',
      'pass --database-schema',
    );
  if (look === 'unreachable, data in Firestore') {
    const fault = urlFault(url);
    return ignored(
      `that database cannot be reached${fault ? ` (the URL ${fault})` : ''} and Firestore holds toolkit data`,
      'set STORE=postgres',
    );
  }
  if (look === 'no driver')
    return ignored('the package pg is not installed', 'run `npm install pg`');
  if (look === 'no schema')
    return ignored(
      `that database has no toolkit schema ${schema}`,
      'run `npx pubsub-toolkit migrate`',
    );
  return { database: 'postgres', address: { url, schema }, isImplied: true };
}

/** Whether no variable chooses Firestore, so that the user may expect to see data in Postgres. */
export const isFirestoreByDefault = (
  database: DatabaseChoice['database'],
  environment: Environment,
): boolean =>
  database === 'firestore' && storeOf(environment) === '' && !environment.FIRESTORE_DATABASE;

/** The database of a deployable, which only `STORE=postgres` switches. @throws INVALID_SETTINGS */
export const explicitPostgresOf = (environment: Environment): PostgresAddress | undefined =>
  storeOf(environment) === 'postgres'
    ? postgresAddressOf(environment, {}, 'STORE=postgres')
    : undefined;

/** Rejects a deployable's Postgres variables that would have no effect. @throws INVALID_SETTINGS */
export function checkPostgresSettings(settings: Settings): void {
  const unused = (['DATABASE_URL_SECRET', 'CLOUD_SQL_INSTANCE'] as const).find(
    (name) => settings[name] !== '' && settings.STORE !== 'postgres',
  );
  if (unused)
    throw invalid(
      `${unused} is set and STORE is ${settings.STORE}: set STORE=postgres, or unset it`,
    );
  if (settings.DATABASE_URL_SECRET !== '' && settings.DATABASE_URL !== '')
    throw invalid('both DATABASE_URL and DATABASE_URL_SECRET are set: unset one of them');
  if (settings.CLOUD_SQL_IP_TYPE === 'private' && settings.CLOUD_SQL_INSTANCE === '')
    throw invalid('CLOUD_SQL_INSTANCE is not set; CLOUD_SQL_IP_TYPE=private needs it');
}

/** @param content of the version that `DATABASE_URL_SECRET` names @throws INVALID_SETTINGS */
export function urlInSecret(content: string): string {
  const { DATABASE_URL: url = '' } = readEnvironment({ DATABASE_URL: content });
  const fault = urlFault(url);
  if (fault) throw invalid(`the content of DATABASE_URL_SECRET ${fault}`);
  return url;
}

/**
 * The URL without its password and its parameters, which may hold secrets too; `undefined` if it
 * cannot be parsed.
 */
export function publicUrlOf(url: string): string | undefined {
  const parsed = URL.parse(url);
  // An unescaped `/`, `?` or `#` in a password moves the rest of it out of the authority.
  if (!parsed || `${parsed.pathname}${parsed.search}${parsed.hash}`.includes('@')) return undefined;
  if (mayMisplacePassword(url)) return undefined;
  const kept = [...parsed.searchParams].filter(([name]) =>
    ['host', 'port', 'user', 'sslmode'].includes(name),
  );
  return Object.assign(parsed, {
    password: '',
    hash: '',
    search: new URLSearchParams(kept).toString(),
  }).href;
}
