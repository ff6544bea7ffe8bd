import {
  type DatabaseFlags,
  decideDatabase,
  firestoreHintOf,
  type PostgresAddress,
} from '../../runtime/config/decide-database.ts';
import { type OpenRuntime, postgresOf } from '../../runtime/open.ts';
import { textOf } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';
import { urlWordOf } from '../command-line/location.ts';
import { type Asking, timed } from './ask.ts';
import type { PostgresFacts, PostgresLocation } from './facts.ts';

/** The Postgres database that doctor checks. Print only `place`: `address` may hold a password. */
export type PostgresTarget = {
  readonly address: PostgresAddress;
  readonly place: PostgresLocation;
};

export function postgresTargetOf(
  environment: Environment,
  given: DatabaseFlags,
): PostgresTarget | undefined {
  const address = decideDatabase(environment, given);
  if (!address) return undefined;
  const hint = firestoreHintOf(environment, given);
  return { address, place: { schema: address.schema, hint, target: urlWordOf(address, given) } };
}

export async function readPostgres(
  { config, uncheckedStore }: OpenRuntime,
  place: Asking,
): Promise<PostgresFacts> {
  if (config.postgres && !(await postgresOf(config.postgres).catch(() => undefined)))
    return { lacksDriver: true };
  try {
    const health = await timed(place, async () => (await uncheckedStore()).inspect.health?.());
    return health ? { health } : { unreachable: 'it has no catalogs' };
  } catch (error) {
    return { unreachable: textOf(error).replace(/^Postgres: /, '') };
  }
}
