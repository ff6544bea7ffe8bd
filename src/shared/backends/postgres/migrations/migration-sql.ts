import {
  type AddColumns,
  type AddIndex,
  type Backfill,
  grantedAsOn,
  type Migration,
  type Step,
} from './migration-steps.ts';
import { migrationsOf } from './migrations.ts';

/** Indexing a table of this size takes a few milliseconds. */
const smallTableBytes = 4 * 2 ** 20;

const block = (statements: readonly string[]): string =>
  `DO $migration$ BEGIN\n${statements.map((statement) => `  ${statement};\n`).join('')}END $migration$;`;

const when = (condition: string, statements: readonly string[]): string =>
  `IF ${condition} THEN\n${statements.map((statement) => `    ${statement};\n`).join('')}  END IF`;

/**
 * The SQL that applies migrations: all in one statement, or in parts for a schema that is in use.
 * Either form can finish what the other has begun. All of it needs READ COMMITTED.
 * @param name matches `schemaName`
 */
export function migrationSql(name: string) {
  const schema = `"${name}"`;
  const [versions, changes] = [`${schema}.schema_versions`, `${schema}.schema_changes`];
  const lockKey = `hashtextextended('pubsub-toolkit migrate ${name}', 0)`;

  // The catalogs are queried: IF NOT EXISTS needs the privilege to create, even if nothing is
  // missing.
  const lacksTable = (table: string) =>
    `NOT EXISTS (SELECT FROM pg_catalog.pg_tables WHERE schemaname = '${name}' AND tablename = '${table}')`;
  const createSchema = [
    when(`NOT EXISTS (SELECT FROM pg_catalog.pg_namespace WHERE nspname = '${name}')`, [
      `CREATE SCHEMA ${schema}`,
    ]),
    when(lacksTable('schema_versions'), [
      `CREATE TABLE ${versions} (version integer PRIMARY KEY, applied_at timestamptz NOT NULL DEFAULT now())`,
    ]),
  ];
  const createChanges = when(lacksTable('schema_changes'), [
    `CREATE TABLE ${changes} (name text PRIMARY KEY, applied_at timestamptz NOT NULL DEFAULT now())`,
    grantedAsOn(changes, versions, "'SELECT', 'INSERT', 'UPDATE', 'DELETE'"),
  ]);

  const isPending = ({ version, change }: Migration) =>
    change === undefined
      ? `NOT EXISTS (SELECT FROM ${versions} WHERE version = ${version})`
      : `(SELECT max(version) FROM ${versions}) = ${version} AND NOT EXISTS (SELECT FROM ${changes} WHERE name = '${change}')`;
  const finish = ({ version, change, statements }: Migration) => [
    ...statements,
    change === undefined
      ? `INSERT INTO ${versions} (version) VALUES (${version})`
      : `INSERT INTO ${changes} (name) VALUES ('${change}')`,
  ];

  const addColumns = ({ table, columns }: AddColumns) =>
    `ALTER TABLE ${schema}.${table} ${columns.map((column) => `ADD IF NOT EXISTS ${column}`).join(', ')}`;
  const update = ({ table, set, where }: Backfill) =>
    `UPDATE ${schema}.${table} SET ${set} WHERE (${where})`;
  const findIndex = (index: AddIndex) =>
    `FROM pg_catalog.pg_index WHERE indexrelid = to_regclass('${schema}.${index.name}')`;
  /**
   * A concurrent build unlocks its table before it commits the index as valid. Until that commit,
   * the index looks abandoned, but the build's transaction is the `xmax` of its catalog row. The
   * second check is a separate statement, so that its snapshot includes the commit.
   */
  const dropIfInvalid = (index: AddIndex) => {
    const invalidIndex = `SELECT ${findIndex(index)} AND NOT indisvalid`;
    return when(`EXISTS (${invalidIndex})`, [
      `LOCK ${schema}.${index.table} IN SHARE UPDATE EXCLUSIVE MODE`,
      `WHILE EXISTS (${invalidIndex} AND xmax IN (SELECT transactionid FROM pg_catalog.pg_locks)) LOOP PERFORM pg_sleep(0.01); END LOOP`,
      `IF EXISTS (${invalidIndex}) THEN DROP INDEX ${schema}.${index.name}; END IF`,
    ]);
  };
  const indexClauses = (index: AddIndex) =>
    `IF NOT EXISTS ${index.name} ON ${schema}.${index.table} ${index.definition}`;

  const atOnce = (step: Step): string[] => {
    if (step.kind === 'columns') return [addColumns(step)];
    if (step.kind === 'backfill') return [update(step)];
    return [dropIfInvalid(step), `CREATE INDEX ${indexClauses(step)}`];
  };

  /**
   * A process that finds another at work fails as if its lock had timed out. If it waited instead,
   * both would go on to build the same index, and deadlock.
   */
  const takeTurn = when(`NOT pg_try_advisory_xact_lock(${lockKey})`, [
    "RAISE lock_not_available USING MESSAGE = 'another migration is running'",
  ]);

  /**
   * First takes a lock that stops no reads or writes. It excludes a concurrent index build, and
   * autovacuum yields to it after `deadlock_timeout`, which is one second by default. The wait is
   * shorter than twice that, so an index build is never the victim of a deadlock with it.
   */
  const excludingMaintenance = (table: string, statement: string) => [
    `DECLARE timeout text := current_setting('lock_timeout'); BEGIN
      SET LOCAL lock_timeout = 1500;
      LOCK ${schema}.${table} IN SHARE UPDATE EXCLUSIVE MODE;
      PERFORM set_config('lock_timeout', timeout, true);
    END`,
    statement,
  ];

  const part = (migration: Migration, statements: readonly string[]) =>
    block([
      takeTurn,
      ...(migration.change === undefined ? [] : [createChanges]),
      when(isPending(migration), statements),
    ]);

  return {
    whole: (migrations: readonly Migration[]): string =>
      block([
        `PERFORM pg_advisory_xact_lock(${lockKey})`,
        ...createSchema,
        ...(migrations.some(({ change }) => change !== undefined) ? [createChanges] : []),
        ...migrations.map((migration) =>
          when(isPending(migration), [...migration.steps.flatMap(atOnce), ...finish(migration)]),
        ),
      ]),

    addColumns: (migration: Migration, step: AddColumns): string =>
      part(migration, excludingMaintenance(step.table, addColumns(step))),

    /**
     * Fills the next `size` rows, and selects their `count` and the `last` id. Ids are in hex,
     * because a script has no parameters.
     */
    fillBatch: (step: Backfill, afterHex: string | undefined, size: number): string =>
      `WITH batch AS MATERIALIZED (
        SELECT id FROM ${schema}.${step.table} ${afterHex === undefined ? '' : `WHERE id > convert_from(decode('${afterHex}', 'hex'), 'UTF8')`} ORDER BY id LIMIT ${size}
      ), filled AS (${update(step)} AND id = ANY (ARRAY(SELECT id FROM batch)))
      SELECT count(*)::text AS count, encode(convert_to(max(id), 'UTF8'), 'hex') AS last FROM batch`,

    /** Selects a row if the index is ready for use. */
    findValidIndex: (index: AddIndex): string =>
      `SELECT 'yes' AS found ${findIndex(index)} AND indisvalid`,

    /** Drops what an interrupted build has left. It waits for a build that is still running. */
    dropInvalidIndex: (migration: Migration, index: AddIndex): string =>
      part(migration, excludingMaintenance(index.table, dropIfInvalid(index))),

    /** Stops the table's writes for a moment, and waits for no other transaction. */
    buildSmallIndex: (migration: Migration, index: AddIndex): string =>
      part(migration, [
        when(`pg_relation_size('${schema}.${index.table}') > ${smallTableBytes}`, [
          `RAISE 'the table ${index.table} is too large to be indexed while a service starts'`,
        ]),
        ...atOnce(index),
      ]),

    /** Must be sent alone. */
    buildIndex: (index: AddIndex): string => `CREATE INDEX CONCURRENTLY ${indexClauses(index)}`,

    finish: (migration: Migration): string => part(migration, finish(migration)),
  };
}

/**
 * One statement that brings a schema up to date, inside a READ COMMITTED transaction. It may run
 * twice, and in many processes at once. It keeps its locks until the transaction ends.
 * @param name matches `schemaName`
 * @param count applies only this many migrations
 */
export const migrationScript = (name: string, count?: number): string =>
  migrationSql(name).whole(migrationsOf(name).slice(0, count));
