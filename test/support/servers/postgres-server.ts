import type { TestProject } from 'vitest/node';
import {
  type PostgresServer,
  startPostgresServer,
} from '../../../tools/scripts/servers/postgres-server.ts';
import { urlIfMissing } from '../runner/requirements.ts';

export {
  type PostgresServer,
  type PostgresServerOptions,
  startPostgresServer,
} from '../../../tools/scripts/servers/postgres-server.ts';

declare module 'vitest' {
  interface ProvidedContext {
    postgresUrl: string;
  }
}

let shared: Promise<PostgresServer> | undefined;

/** A real Postgres for all projects of a test run: `POSTGRES_URL`, or a server of our own. */
export default async function setup(project: TestProject): Promise<() => Promise<void>> {
  const url = process.env.POSTGRES_URL || urlIfMissing('postgres');
  if (url) {
    project.provide('postgresUrl', url);
    return async () => {};
  }
  shared ??= startPostgresServer({ settings: { max_connections: 500 } });
  const server = await shared;
  project.provide('postgresUrl', server.url);
  return server.stop;
}
