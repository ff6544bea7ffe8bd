import {
  checkPostgresSettings,
  explicitPostgresOf,
  urlInSecret,
} from '../src/runtime/config/decide-database.ts';
import { type Deployable, readSettings, type Settings } from '../src/runtime/config/settings.ts';
import { probe } from '../src/runtime/context/readiness.ts';
import { readSecret } from '../src/shared/backends/google/secrets.ts';
import { postgresAt, type Tunnel } from '../src/shared/backends/postgres/open.ts';
import type { Database } from '../src/shared/backends/store/database.ts';
import { invalid, textOf } from '../src/shared/core/errors.ts';
import { isDisabledApi, textWithGrant } from '../src/shared/core/grants.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { system } from '../src/shared/core/time.ts';

/**
 * The Postgres of a deployable, if it has one. The process reads the secret and connects to Cloud
 * SQL itself, because App Engine cannot put a secret into a variable, and Terraform cannot give a
 * function the `/cloudsql` socket.
 * @throws INVALID_SETTINGS
 */
export async function deployedPostgres(
  deployable: Deployable,
  environment: Environment,
): Promise<Database<unknown> | undefined> {
  const settings = readSettings(deployable, environment);
  checkPostgresSettings(settings);
  const address = explicitPostgresOf(
    settings.DATABASE_URL_SECRET === ''
      ? environment
      : { ...environment, DATABASE_URL: await secretUrl(settings) },
  );
  if (!address) return undefined;
  const tunnel = settings.CLOUD_SQL_INSTANCE === '' ? undefined : await cloudSqlTunnel(settings);
  return postgresAt(address.url, { schema: address.schema }, tunnel);
}

async function secretUrl({ DATABASE_URL_SECRET: version }: Settings): Promise<string> {
  const content = await readSecret(version).catch((error: unknown) => {
    if (isDisabledApi(error)) throw invalid(textWithGrant(error, 'secretmanager.secretAccessor'));
    throw invalid(
      `the secret ${version} cannot be read: ${textOf(error)}. The version must be enabled, and the service account needs roles/secretmanager.secretAccessor on the secret`,
    );
  });
  return urlInSecret(content);
}

/** The connector lives as long as the process, and renews its certificate. */
async function cloudSqlTunnel(settings: Settings): Promise<Tunnel> {
  const { CLOUD_SQL_INSTANCE: instance, CLOUD_SQL_IP_TYPE: ipType } = settings;
  const { Connector, IpAddressTypes } = await import('@google-cloud/cloud-sql-connector');
  const opening = new Connector().getOptions({
    instanceConnectionName: instance,
    ipType: ipType === 'private' ? IpAddressTypes.PRIVATE : IpAddressTypes.PUBLIC,
  });
  return probe(settings, system.clock, 'the Cloud SQL Admin API', opening).catch(
    (error: unknown) => {
      if (isDisabledApi(error)) throw invalid(textWithGrant(error, 'cloudsql.client'));
      throw invalid(
        `the Cloud SQL instance ${instance} cannot be reached: ${textOf(error)}. It needs a ${ipType} IP address (see CLOUD_SQL_IP_TYPE), and the service account needs roles/cloudsql.client`,
      );
    },
  );
}
