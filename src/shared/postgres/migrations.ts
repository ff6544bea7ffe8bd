/**
 * A table with the common columns. Names are compared by bytes, whatever the collation of the
 * database.
 */
const table = (
  name: string,
  columns: readonly string[],
  storage: string,
): string => `CREATE TABLE ${name} (
      ${['id text COLLATE "C" PRIMARY KEY', 'version uuid NOT NULL', 'created_at timestamptz NOT NULL', 'written_at timestamptz NOT NULL', 'expires_at timestamptz', ...columns, 'record text', 'body bytea'].join(',\n      ')}
    ) WITH (${storage})`;

/**
 * Rows come and go, and dead index entries at the head of a queue slow its queries: vacuum after a
 * fixed number of them.
 */
const queue =
  'autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 1000, autovacuum_analyze_scale_factor = 0.02';
/** Rows are updated in place: free space in each page allows heap-only updates. */
const updated = `fillfactor = 70, ${queue}`;

const name = (column: string) => `${column} text COLLATE "C"`;
const place = [name('stream'), 'epoch bigint', 'seq bigint'];

/**
 * A released migration must never change, so it shares no code that later migrations might edit.
 */
function first(schema: string): string[] {
  const create = (
    tableName: string,
    columns: readonly string[],
    indexes: Readonly<Record<string, string>>,
    storage = queue,
  ) => [
    table(`${schema}.${tableName}`, columns, storage),
    ...Object.entries({ ...indexes, expiry: '(expires_at) WHERE expires_at IS NOT NULL' }).map(
      ([suffix, definition]) =>
        `CREATE INDEX ${tableName}_${suffix} ON ${schema}.${tableName} ${definition}`,
    ),
  ];
  return [
    `CREATE TABLE ${schema}.cloud_projects (id text PRIMARY KEY)`,
    ...create('dedup', [name('failure'), 'renewed_at timestamptz'], {
      failed: '(failure) WHERE failure IS NOT NULL',
      renewed: '(renewed_at) WHERE renewed_at IS NOT NULL',
    }),
    ...create(
      'cursors',
      ['blocked_at timestamptz'],
      { blocked: '(blocked_at) WHERE blocked_at IS NOT NULL' },
      updated,
    ),
    ...create('parked', [name('consumer'), ...place, 'due_at timestamptz'], {
      place: '(consumer, stream, epoch, seq)',
      due: '(consumer, due_at) WHERE due_at IS NOT NULL',
    }),
    ...create('consumers', [], {}, updated),
    ...create('streams', [], {}, updated),
    ...create('outbox', ['state text', ...place, name('key_hash'), 'due_at timestamptz'], {
      published: "(stream, epoch, seq) WHERE state = 'published' AND stream <> ''",
      pending: "(stream, epoch, seq) WHERE state = 'pending' AND stream <> ''",
      dead: "(stream, epoch, seq, id) WHERE state = 'dead'",
      // Each query implies the predicate of only one index. With statistics from an idle period,
      // all indexes look empty and equally good to the planner.
      due: "(due_at, id) WHERE due_at IS NOT NULL AND state = 'pending'",
      due_by_stream: "(stream, due_at, id) WHERE due_at IS NOT NULL AND stream >= ''",
      key: '(key_hash)',
    }),
    ...create('relays', [], {}),
    ...create('delays', ['state text', 'due_at timestamptz', name('key_hash')], {
      due: '(state, due_at, id)',
      key: '(key_hash)',
    }),
    ...create(
      'task_marks',
      ['due_at timestamptz', name('entry'), 'written_by xid8 DEFAULT pg_current_xact_id()'],
      {
        due: '(due_at)',
        entry: '(entry)',
      },
    ),
    ...create('releases', [], {}),
    ...create(
      'dead_letters',
      [
        ...[
          'state',
          'consumer',
          'subscription',
          'key',
          'stream',
          'reason',
          'error_name',
          'error_code',
          'owner',
        ].map(name),
        'due_at timestamptz',
      ],
      {
        state: '(state, id)',
        consumer: '(state, consumer, id)',
        key: 'USING hash (key)',
        due: '(owner, due_at) WHERE due_at IS NOT NULL',
      },
    ),
    ...create('retries', [name('owner'), 'due_at timestamptz', name('queue'), 'position bigint'], {
      due: '(owner, due_at)',
      queue: '(queue, position) WHERE queue IS NOT NULL',
    }),
    ...create('payloads', [], {}),
    ...create('lateness', ['hour_at timestamptz'], { hour: '(hour_at)' }),
    ...create('duplicates', ['hour_at timestamptz'], { hour: '(hour_at)' }),
  ];
}

/** Gives a new table the grants of an old one, so that the roles of running services may use it. */
const grantedLike = (added: string, old: string): string => `DECLARE one record; BEGIN
      FOR one IN SELECT a.privilege_type, a.grantee FROM pg_catalog.pg_class c, aclexplode(c.relacl) a WHERE c.oid = '${old}'::regclass LOOP
        EXECUTE 'GRANT ' || one.privilege_type || ' ON ${added} TO ' || CASE one.grantee WHEN 0 THEN 'PUBLIC' ELSE one.grantee::regrole::text END;
      END LOOP;
    END`;

function second(schema: string): string[] {
  return [
    // The registry of services.
    table(`${schema}.services`, [], updated),
    `CREATE INDEX services_expiry ON ${schema}.services (expires_at) WHERE expires_at IS NOT NULL`,
    grantedLike(`${schema}.services`, `${schema}.consumers`),
    // Groups of dead letters, and the progress of "retry all" and "discard all".
    `ALTER TABLE ${schema}.dead_letters ADD COLUMN ${name('batch')}`,
    `CREATE INDEX dead_letters_batch ON ${schema}.dead_letters (batch, state, id) WHERE batch IS NOT NULL`,
    `CREATE INDEX dead_letters_group ON ${schema}.dead_letters
      (subscription, consumer, reason, coalesce(error_name, ''), coalesce(error_code, ''), written_at, id) WHERE state = 'dead'`,
    ...inspectionColumns(schema),
  ];
}

/** For the lists of retrying messages, and the counts of the overview. */
function inspectionColumns(schema: string): string[] {
  const isWaiting = "state IN ('pending', 'releasing')";
  // Without its escapes a record is still JSON, and has none that Postgres rejects.
  const json = String.raw`regexp_replace(record, E'\\\\.', '', 'g')::json`;
  return [
    `ALTER TABLE ${schema}.dedup ADD ${name('retrying_consumer')}, ADD ${name('retrying_kind')}, ADD retrying_until timestamptz`,
    `UPDATE ${schema}.dedup SET retrying_kind = 'failed', retrying_until = written_at + interval '15 minutes'
      WHERE failure IS NOT NULL AND written_at > now() - interval '15 minutes'`,
    `CREATE INDEX dedup_retrying ON ${schema}.dedup (retrying_kind, retrying_until) WHERE retrying_kind IS NOT NULL`,
    `CREATE INDEX dedup_retrying_consumer ON ${schema}.dedup (retrying_consumer, retrying_until) WHERE retrying_consumer IS NOT NULL`,
    `ALTER TABLE ${schema}.delays ADD ${name('target')}`,
    `UPDATE ${schema}.delays SET target = ${json} ->> 'target' WHERE ${isWaiting}`,
    `CREATE INDEX delays_waiting ON ${schema}.delays (due_at, id) WHERE ${isWaiting}`,
    `CREATE INDEX delays_target ON ${schema}.delays (target) WHERE ${isWaiting} AND target IS NOT NULL`,
  ];
}

/** The statements of each version, for a quoted schema name (**wire**). Add to the end. */
const migrations = [first, second];

export const latestVersion = migrations.length;

/**
 * Brings a schema to the latest version, inside a READ COMMITTED transaction. It may run twice, and
 * in many processes at once.
 * @param name matches `schemaName`
 */
export function migrationScript(name: string, toVersion = latestVersion): string {
  const schema = `"${name}"`;
  const steps = migrations.slice(0, toVersion).map((statementsOf, index) => {
    const statements = [
      ...statementsOf(schema),
      `INSERT INTO ${schema}.schema_versions (version) VALUES (${index + 1})`,
    ];
    const body = statements.map((statement) => `    ${statement};\n`).join('');
    return `  IF NOT EXISTS (SELECT FROM ${schema}.schema_versions WHERE version = ${index + 1}) THEN\n${body}  END IF;\n`;
  });
  // The catalogs are queried: IF NOT EXISTS needs the privilege to create, even if nothing is
  // missing.
  return `DO $migration$ BEGIN
  PERFORM pg_advisory_xact_lock(hashtextextended('pubsub-toolkit migrate ${name}', 0));
  IF NOT EXISTS (SELECT FROM pg_catalog.pg_namespace WHERE nspname = '${name}') THEN
    CREATE SCHEMA ${schema};
  END IF;
  IF NOT EXISTS (SELECT FROM pg_catalog.pg_tables WHERE schemaname = '${name}' AND tablename = 'schema_versions') THEN
    CREATE TABLE ${schema}.schema_versions (version integer PRIMARY KEY, applied_at timestamptz NOT NULL DEFAULT now());
  END IF;
${steps.join('')}END $migration$;`;
}
