import type { Migration, Step } from './migration-steps.ts';
import { retriesViewWithNullTimes, viewStatements } from './views.ts';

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
function first(schema: string): Migration {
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
  const statements = [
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
  return { version: 1, steps: [], statements };
}

/** Gives a new table the grants of an old one, so that the roles of running services may use it. */
const grantedLike = (added: string, old: string): string => `DECLARE one record; BEGIN
      FOR one IN SELECT a.privilege_type, a.grantee FROM pg_catalog.pg_class c, aclexplode(c.relacl) a WHERE c.oid = '${old}'::regclass LOOP
        EXECUTE 'GRANT ' || one.privilege_type || ' ON ${added} TO ' || CASE one.grantee WHEN 0 THEN 'PUBLIC' ELSE one.grantee::regrole::text END;
      END LOOP;
    END`;

const index = (table: string, suffix: string, definition: string): Step => ({
  kind: 'index',
  table,
  name: `${table}_${suffix}`,
  definition,
});

function second(schema: string): Migration {
  const isWaiting = "state IN ('pending', 'releasing')";
  // Without its escapes a record is still JSON, and has none that Postgres rejects.
  const json = String.raw`regexp_replace(record, E'\\\\.', '', 'g')::json`;
  return {
    version: 2,
    steps: [
      // Groups of dead letters, and the progress of "retry all" and "discard all".
      { kind: 'columns', table: 'dead_letters', columns: [name('batch')] },
      index('dead_letters', 'batch', '(batch, state, id) WHERE batch IS NOT NULL'),
      index(
        'dead_letters',
        'group',
        "(subscription, consumer, reason, coalesce(error_name, ''), coalesce(error_code, ''), written_at, id) WHERE state = 'dead'",
      ),
      // The lists of retrying messages, and the counts of the overview.
      {
        kind: 'columns',
        table: 'dedup',
        columns: [name('retrying_consumer'), name('retrying_kind'), 'retrying_until timestamptz'],
      },
      {
        kind: 'backfill',
        table: 'dedup',
        set: "retrying_kind = 'failed', retrying_until = written_at + interval '15 minutes'",
        where:
          "failure IS NOT NULL AND written_at > now() - interval '15 minutes' AND retrying_kind IS NULL",
      },
      index('dedup', 'retrying', '(retrying_kind, retrying_until) WHERE retrying_kind IS NOT NULL'),
      index(
        'dedup',
        'retrying_consumer',
        '(retrying_consumer, retrying_until) WHERE retrying_consumer IS NOT NULL',
      ),
      { kind: 'columns', table: 'delays', columns: [name('target')] },
      {
        kind: 'backfill',
        table: 'delays',
        set: `target = ${json} ->> 'target'`,
        where: `${isWaiting} AND target IS NULL`,
      },
      index('delays', 'waiting', `(due_at, id) WHERE ${isWaiting}`),
      index('delays', 'target', `(target) WHERE ${isWaiting} AND target IS NOT NULL`),
    ],
    // The registry of services.
    statements: [
      table(`${schema}.services`, [], updated),
      `CREATE INDEX services_expiry ON ${schema}.services (expires_at) WHERE expires_at IS NOT NULL`,
      grantedLike(`${schema}.services`, `${schema}.consumers`),
    ],
  };
}

const views = (schema: string): Migration => ({
  version: 2,
  change: 'views',
  steps: [],
  statements: viewStatements(schema),
});

/** Lets a later version name the oldest version whose code may use it. */
const compatibility = (schema: string): Migration => ({
  version: 2,
  change: 'compatibility',
  steps: [],
  statements: [
    `ALTER TABLE ${schema}.schema_versions ADD compatible_from integer`,
    `UPDATE ${schema}.schema_versions SET compatible_from = version`,
  ],
});

const queuedRetries = (schema: string): Migration => ({
  version: 2,
  change: 'queued-retries',
  steps: [],
  statements: [retriesViewWithNullTimes(schema)],
});

const lettersOfStreams = (): Migration => ({
  version: 2,
  change: 'dead-letters-by-stream',
  steps: [index('dead_letters', 'stream', '(stream, state, id)')],
  statements: [],
});

/** The version that this package needs. It works without any of the compatible changes. */
export const latestVersion = 2;

/**
 * All migrations, in order (**wire**). Add to the end, as `docs/internals/postgres-schema.md`
 * describes.
 * @param name matches `schemaName`
 */
export const migrationsOf = (name: string): Migration[] =>
  [first, second, views, compatibility, queuedRetries, lettersOfStreams].map((migration) =>
    migration(`"${name}"`),
  );
