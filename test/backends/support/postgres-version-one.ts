import { migrationScript } from '../../../src/shared/backends/postgres/migrations/migration-sql.ts';

/**
 * SQL that creates version 1 of the schema, with rows that the migration to version 2 must
 * backfill.
 */
export const versionOneScript = (schema: string, count: number): string =>
  `${migrationScript(schema, 1)}
  insert into ${schema}.delays (id, version, created_at, written_at, state, record)
    select 'é''' || n, gen_random_uuid(), now(), now(), 'pending', '{"target":"orders"}' from generate_series(1, ${count}) n;
  insert into ${schema}.dedup (id, version, created_at, written_at, failure)
    select n, gen_random_uuid(), now(), now(), 'Error ' from generate_series(1, ${count}) n`;
