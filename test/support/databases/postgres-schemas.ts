import pg from 'pg';
import { inject } from 'vitest';
import { migrationScript } from '../../../src/shared/backends/postgres/migrations/migration-sql.ts';

const pools: pg.Pool[] = [];
const schemas = new Set<string>();
let own: pg.Pool | undefined;

/** A pool on the server of the test run. It is ended after the test file. */
export function newPool(config: pg.PoolConfig = {}): pg.Pool {
  const pool = new pg.Pool({
    connectionString: inject('postgresUrl'),
    idleTimeoutMillis: 1_000,
    ...config,
  });
  pools.push(pool);
  return pool;
}

/** The shared pool for the SQL statements that tests send themselves. */
export function testPool(): pg.Pool {
  own ??= newPool({ max: 20 });
  return own;
}

/**
 * The name of a project's schema, which needs no quotes. The schema is dropped after the test file.
 */
export function schemaOf(projectId: string): string {
  const schema = `test_${projectId.toLowerCase().replace(/\W/g, '_')}`;
  schemas.add(schema);
  return schema;
}

export const migrateSchemaOf = (projectId: string): Promise<unknown> =>
  testPool().query(migrationScript(schemaOf(projectId)));

export async function dropSchemas(): Promise<void> {
  // Drops the schemas one at a time, because a single statement would need more locks than the
  // server has.
  for (const schema of schemas) await testPool().query(`drop schema if exists ${schema} cascade`);
  schemas.clear();
  own = undefined;
  await Promise.all(pools.splice(0).map((pool) => pool.end()));
}

/** Every row of a project's schema, as its table, id and version. */
export async function rowVersionsOf(projectId: string): Promise<string[]> {
  const schema = schemaOf(projectId);
  const tables = await testPool().query(
    "select tablename from pg_tables where schemaname = $1 and tablename not in ('schema_versions', 'schema_changes', 'cloud_projects')",
    [schema],
  );
  const selects = tables.rows.map(
    ({ tablename }) =>
      `select '${tablename} ' || id || ' ' || version as line from ${schema}.${tablename}`,
  );
  return (await testPool().query(`${selects.join(' union all ')} order by 1`)).rows.map(
    ({ line }) => line,
  );
}
