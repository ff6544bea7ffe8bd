import { mayMisplacePassword, urlFault } from '../../shared/backends/postgres/connection/url.ts';
import { defaultSchema } from '../../shared/backends/postgres/decide.ts';
import { schemaName, schemaNameRule } from '../../shared/backends/postgres/options.ts';
import { errorCodeOf, invalid, ToolkitError, textOf } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';
import { readEnvironment, type Settings, withoutSecret } from './settings.ts';

/** `--database-url` and `--database-schema`. */
export type DatabaseFlags = {
  readonly url?: string | undefined;
  readonly schema?: string | undefined;
};

export type PostgresAddress = { readonly url: string; readonly schema: string };

const storeOf = (environment: Environment): string => environment.STORE?.toLowerCase() ?? '';

/** @throws INVALID_SETTINGS */
export function schemaOf(environment: Environment, flags: DatabaseFlags): string {
  const schema = flags.schema ?? (environment.DATABASE_SCHEMA || defaultSchema);
  if (schemaName.test(schema)) return schema;
  const name = flags.schema === undefined ? 'DATABASE_SCHEMA' : '--database-schema';
  throw invalid(
    `${name} is ${JSON.stringify(withoutSecret(schema))}; it must be ${schemaNameRule}`,
  );
}

/** @param askedBy what needs Postgres, for the error @throws INVALID_SETTINGS */
function postgresAddressOf(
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

/** The flag or variable that asks for Postgres by name, if any. */
const askingForPostgres = (environment: Environment, flags: DatabaseFlags) =>
  (flags.url !== undefined && '--database-url') ||
  (storeOf(environment) === 'postgres' && 'STORE=postgres') ||
  (flags.schema !== undefined && '--database-schema');

/**
 * What to add to an error of Postgres if only DATABASE_URL has selected it, because an application
 * may set that variable for its own data.
 */
export const firestoreHintOf = (environment: Environment, flags: DatabaseFlags): string =>
  environment.DATABASE_URL &&
  storeOf(environment) !== 'firestore' &&
  !askingForPostgres(environment, flags)
    ? `. If the toolkit keeps its data in Firestore, ${storeOf(environment) ? 'unset DATABASE_URL' : 'set STORE=firestore'}`
    : '';

/** Adds the result of `firestoreHintOf` to the error of a database that cannot be used. */
export const withHint = (error: unknown, hint: string): unknown =>
  hint === ''
    ? error
    : new ToolkitError(errorCodeOf(error) ?? 'STORE_UNAVAILABLE', textOf(error) + hint, error);

/**
 * Which database a command or the console uses. Errors never quote the URL, which may hold a
 * password.
 * @returns `undefined` for Firestore
 * @throws INVALID_SETTINGS for Postgres without a usable URL or schema
 */
export function decideDatabase(
  environment: Environment,
  flags: DatabaseFlags = {},
): PostgresAddress | undefined {
  const askedBy = askingForPostgres(environment, flags);
  if (!askedBy && (!environment.DATABASE_URL || storeOf(environment) === 'firestore'))
    return undefined;
  try {
    return postgresAddressOf(environment, flags, askedBy || 'Postgres');
  } catch (error) {
    throw withHint(error, firestoreHintOf(environment, flags));
  }
}

/** Whether no variable chooses Firestore, so that the user may expect to see data in Postgres. */
export const isFirestoreByDefault = (
  database: 'firestore' | 'postgres',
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
