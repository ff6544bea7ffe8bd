import { invalid, ToolkitError, textOf } from '../shared/core/errors.ts';
import type { Environment } from '../shared/core/options.ts';
import type { Log } from '../shared/core/ports.ts';
import { system } from '../shared/core/time.ts';
import { readRegistry } from '../shared/registry/registry.ts';
import { configOf } from './config/config.ts';
import {
  type DatabaseFlags,
  type DatabaseProbe,
  decideDatabase,
  type PostgresAddress,
} from './config/decide-database.ts';
import { readSettings } from './config/settings.ts';
import { probe } from './context/readiness.ts';
import { isDataInFirestore, postgresOf } from './open.ts';

/**
 * Applies `decideDatabase`, inspects the database if DATABASE_URL is the only sign of Postgres, and
 * logs the warning.
 * @param mayFallBack whether a Firestore with toolkit data is used if that database does not respond
 * @returns `undefined` for Firestore
 * @throws INVALID_SETTINGS; STORE_UNAVAILABLE if that database does not respond, without a fallback
 */
export async function choosePostgres(
  environment: Environment,
  flags: DatabaseFlags | undefined,
  log: Log,
  mayFallBack = async () => true,
) {
  const first = decideDatabase(environment, flags);
  const look =
    first.database === 'postgres' && first.isImplied
      ? await lookInto(first.address, environment, log, mayFallBack)
      : undefined;
  const choice = decideDatabase(environment, flags, look);
  if (choice.database === 'postgres') return choice.address;
  if (choice.warning) log.warn({}, choice.warning);
  return undefined;
}

const probeSettings = ({ PROBE_TIMEOUT_MS }: Environment) =>
  readSettings('console', { PROBE_TIMEOUT_MS });

/**
 * Postgres is found without a project, so there the registry can supply a missing
 * GOOGLE_CLOUD_PROJECT.
 * @throws INVALID_SETTINGS if services of several projects are registered
 */
export async function withRegisteredProject(
  environment: Environment,
  address: PostgresAddress | undefined,
  log: Log,
): Promise<Environment> {
  if (!address || environment.GOOGLE_CLOUD_PROJECT) return environment;
  const settings = probeSettings(environment);
  const store = (await postgresOf(address)).openStore({ system, log });
  // Errors are reported by the next caller that opens the database.
  const registry = await probe(settings, system.clock, 'Postgres', readRegistry(store))
    .catch(() => undefined)
    .finally(store.close);
  const projects = registry?.projects ?? [];
  if (projects.length > 1)
    throw invalid(
      `services of several projects use this database (${projects.join(', ')}): set GOOGLE_CLOUD_PROJECT`,
    );
  return projects[0] === undefined
    ? environment
    : { ...environment, GOOGLE_CLOUD_PROJECT: projects[0] };
}

async function lookInto(
  address: PostgresAddress,
  environment: Environment,
  log: Log,
  mayFallBack: () => Promise<boolean>,
): Promise<DatabaseProbe> {
  const settings = probeSettings(environment);
  const database = await postgresOf(address).catch(() => undefined);
  if (!database) return 'no driver';
  const store = database.openStore({ system, log });
  try {
    const health = await probe(
      settings,
      system.clock,
      'Postgres',
      Promise.resolve(store.inspect.health?.()),
    );
    return health?.version === 0 ? 'no schema' : 'schema';
  } catch (error) {
    const fallsBack = async () =>
      (await isDataInFirestore(configOf('console', environment, { relay: false }), settings)) &&
      mayFallBack();
    if (await fallsBack().catch(() => false)) return 'unreachable, data in Firestore';
    const fix =
      'If the toolkit keeps its data in Firestore, set STORE=firestore or unset DATABASE_URL';
    throw new ToolkitError(
      'STORE_UNAVAILABLE',
      `the database at DATABASE_URL cannot be reached (${textOf(error)}). ${fix}`,
      error,
    );
  } finally {
    await store.close();
  }
}
