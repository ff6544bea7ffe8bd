import type { DatabaseHealth } from '../../shared/backends/store/inspection.ts';
import { quoted } from '../../shared/core/quoted.ts';
import type { CheckResult, Finding, PostgresFacts, PostgresLocation } from './facts.ts';
import { failed, merged, passed, skipped, warningFinding } from './results.ts';

/**
 * Checks the Postgres server, schema, privileges, vacuum and durability. Returns both the findings
 * and the passed checks.
 */
export function decidePostgres(
  facts: PostgresFacts,
  place: PostgresLocation,
  isLocal: boolean,
): CheckResult {
  const { hint } = place;
  if ('lacksDriver' in facts)
    return failed(
      'package pg',
      `it is not installed, and Postgres needs it${hint}`,
      'npm install pg',
    );
  if ('unreachable' in facts)
    return failed(
      'Postgres',
      `it cannot be reached: ${facts.unreachable}${hint}`,
      `psql ${place.target} -c 'SELECT 1'`,
    );
  const { health } = facts;
  const another = (kind: string) => `export DATABASE_URL=URL-OF-${kind}`;
  if (health.serverFault)
    return failed('Postgres', health.serverFault, another('ANOTHER-DATABASE'));
  const server = health.isReadOnly
    ? failed(
        'Postgres',
        'it is read-only: it is a replica, or default_transaction_read_only is on',
        another('THE-PRIMARY'),
      )
    : passed('Postgres', `version ${health.server} answers`);
  const hasTables = health.version === health.neededVersion || health.version === undefined;
  const ofTables = hasTables ? [privilegesOf(health, place), autovacuumOf(health, place)] : [];
  return merged([
    server,
    schemaOf(health, place),
    ...ofTables,
    oldestTransactionOf(health),
    durabilityOf(health, isLocal),
  ]);
}

/** Whether the toolkit's tables can be read. */
export const isReadable = (facts: PostgresFacts): boolean =>
  'health' in facts &&
  facts.health.serverFault === undefined &&
  facts.health.version === facts.health.neededVersion &&
  facts.health.missingTables.length === 0 &&
  facts.health.tables.every(({ lacks }) => !lacks.includes('SELECT'));

const asOwner = (statements: readonly string[]) =>
  `psql URL-AS-THE-OWNER -c ${quoted(statements.join('; '))}`;
const identifier = (name: string) => `"${name.replaceAll('"', '""')}"`;

function schemaOf(
  { version, neededVersion, missingTables, pendingChanges = [] }: DatabaseHealth,
  { schema, hint }: PostgresLocation,
): CheckResult {
  const what = `schema ${schema}`;
  const fault = (why: string, command: string) => failed(what, why, command);
  if (version === undefined) return skipped(what, 'this role may not read its version');
  if (version === 0)
    return fault(`it is missing, so no program starts${hint}`, 'npx pubsub-toolkit migrate');
  if (version < neededVersion)
    return fault(
      `it has version ${version}, and this package needs ${neededVersion}`,
      'npx pubsub-toolkit migrate',
    );
  if (version > neededVersion)
    return fault(
      `a newer "pubsub-toolkit migrate" has written version ${version}, and this package knows ${neededVersion}`,
      'npm install ./pubsub-toolkit-NEWER-VERSION.tgz',
    );
  if (missingTables.length > 0)
    return fault(
      `it lacks the tables ${missingTables.join(', ')}. Restore them from a backup; this prints their definitions`,
      'npx pubsub-toolkit migrate --print',
    );
  const why = `it is usable, but lacks optional changes of this package: ${pendingChanges.join(', ')}`;
  return {
    checked: [{ what, found: `it has version ${version}, as this package needs` }],
    notes:
      pendingChanges.length > 0 ? [warningFinding(what, why, 'npx pubsub-toolkit migrate')] : [],
  };
}

function privilegesOf(
  { role, mayUseSchema, tables }: DatabaseHealth,
  { schema }: PostgresLocation,
): CheckResult {
  const what = `privileges of ${role}`;
  const lacking = tables.filter(({ lacks }) => lacks.length > 0);
  if (mayUseSchema && lacking.length === 0)
    return passed(what, 'it may read and write every table');
  const privileges = [...new Set(lacking.flatMap(({ lacks }) => lacks))].join(', ');
  const where =
    lacking.length > 3 ? `${lacking.length} tables` : lacking.map(({ name }) => name).join(', ');
  const lacks = [
    ...(mayUseSchema ? [] : ['USAGE on the schema']),
    ...(lacking.length > 0 ? [`${privileges} on ${where}`] : []),
  ];
  const [on, to] = [`SCHEMA ${identifier(schema)}`, `TO ${identifier(role)}`];
  const command = asOwner([
    `GRANT USAGE ON ${on} ${to}`,
    `GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN ${on} ${to}`,
  ]);
  return failed(what, `it lacks ${lacks.join(', and ')}`, command);
}

function autovacuumOf(
  { hasAutovacuum, tables }: DatabaseHealth,
  { schema }: PostgresLocation,
): CheckResult {
  const what = 'autovacuum';
  const findings: Finding[] = [];
  const warn = (why: string, command: string) =>
    findings.push(warningFinding(what, `${why}, so they grow and slow down`, command));
  const off = tables.filter((table) => !table.hasAutovacuum).map(({ name }) => name);
  const turnOn = [
    'ALTER SYSTEM SET autovacuum = on',
    'ALTER SYSTEM SET track_counts = on',
    'SELECT pg_reload_conf()',
  ];
  if (!hasAutovacuum)
    warn(
      'it is off on the server (a managed server has a flag for it), and no table is vacuumed',
      `psql URL-AS-A-SUPERUSER ${turnOn.map((statement) => `-c ${quoted(statement)}`).join(' ')}`,
    );
  const reset = (name: string) =>
    `ALTER TABLE ${identifier(schema)}.${name} RESET (autovacuum_enabled)`;
  if (off.length > 0) warn(`it is off for the tables ${off.join(', ')}`, asOwner(off.map(reset)));
  return findings.length > 0 ? { findings } : passed(what, 'it is on for every table');
}

/** The age at which an open transaction is reported. Reports and backups often take minutes. */
const oldTransactionMs = 600_000;

function oldestTransactionOf({ oldestTransaction: oldest }: DatabaseHealth): CheckResult {
  const what = 'oldest transaction';
  if (!oldest || oldest.ageMs < oldTransactionMs) {
    const found = `none that this role can see has been open for ${oldTransactionMs / 60_000} minutes`;
    return passed(what, found);
  }
  const { who, advice, statement } =
    'pid' in oldest
      ? {
          who: `the transaction of process ${oldest.pid}${oldest.application && ` (application ${JSON.stringify(oldest.application)})`}`,
          advice:
            'End it in that application, and set idle_in_transaction_session_timeout. The fix ends the session and rolls its transaction back',
          statement: `SELECT pg_terminate_backend(${oldest.pid})`,
        }
      : {
          who: `the prepared transaction ${JSON.stringify(oldest.gid)}`,
          advice:
            'Let its transaction manager finish it. The fix rolls it back, and must run in its database',
          statement: `ROLLBACK PREPARED '${oldest.gid.replaceAll("'", "''")}'`,
        };
  const why = `${who} has been open for ${Math.floor(oldest.ageMs / 60_000)} minutes. Until it ends, vacuum cannot remove finished rows, so the tables grow and polls slow down. ${advice}`;
  const command = `psql URL-AS-A-SUPERUSER -c ${quoted(statement)}`;
  return { findings: [warningFinding(what, why, command)] };
}

function durabilityOf(
  { hasFsync, hasSynchronousStandby, commitsLocally, role }: DatabaseHealth,
  isLocal: boolean,
): CheckResult {
  if (hasSynchronousStandby && commitsLocally) {
    const loss = hasFsync ? 'a failover' : 'with fsync off, a restart';
    const statement = `ALTER ROLE ${identifier(role)} SET synchronous_commit = on`;
    const why = `it is local, so commits do not wait for the synchronous standby, and ${loss} can lose messages or repeat effects. The fix applies to new connections whose options do not set it`;
    const command = `psql URL-AS-THIS-ROLE -c ${quoted(statement)}`;
    return { findings: [warningFinding('synchronous_commit', why, command)] };
  }
  if (hasFsync) return passed('durability', 'fsync is on');
  const why = hasSynchronousStandby
    ? 'it is off, so only the synchronous standby makes commits durable. That is safe where the standby is the storage, as on Neon; otherwise a power failure can corrupt this server'
    : 'it is off, so a power failure can corrupt the database and lose messages';
  const command = `psql URL-AS-A-SUPERUSER -c 'ALTER SYSTEM SET fsync = on' -c 'SELECT pg_reload_conf()'`;
  const fsync = warningFinding('fsync', why, command);
  // Test servers usually run without fsync.
  return isLocal || hasSynchronousStandby ? { notes: [fsync] } : { findings: [fsync] };
}
