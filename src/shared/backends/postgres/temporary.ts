import { readFileSync, readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { hash } from '../../core/message.ts';
import type { Driver } from './connection/driver.ts';
import { sql, statementOf } from './sql.ts';

// A temporary schema is named after its process, so that a later one can drop what a kill has left.

/** Identifies the processes whose ids this process can look up. Containers and cloned machines may share a host name. */
function machineId(): string {
  let namespace = '';
  try {
    namespace =
      readlinkSync('/proc/self/ns/pid') + readFileSync('/proc/sys/kernel/random/boot_id', 'utf8');
  } catch {
    // Only Linux has namespaces.
  }
  return hash(hostname() + namespace).slice(0, 8);
}

function hasEnded(pid: number): boolean {
  try {
    return !process.kill(pid, 0);
  } catch (error) {
    return Object(error).code === 'ESRCH';
  }
}

/** At most 63 characters, like every name in Postgres. */
export const temporarySchemaOf = (schema: string, id: string): string =>
  `${schema.slice(0, 25)}_test_${machineId()}_${process.pid}_${hash(`${schema} ${id}`).slice(0, 12)}`;

/** Drops a temporary schema, and those of this machine's processes that have ended. */
export async function dropTemporarySchemas(driver: Driver, schema: string): Promise<void> {
  const drop = (name: string) =>
    driver.transaction('toolkit', ({ script }) =>
      script(`DROP SCHEMA IF EXISTS "${name}" CASCADE`),
    );
  await drop(schema);
  const pattern = `^[a-z0-9_]+_test_${machineId()}_[0-9]+_[0-9a-f]{12}$`;
  const rows = await driver.query(
    statementOf(sql`SELECT nspname::text AS name FROM pg_catalog.pg_namespace
      WHERE nspname::text ~ ${pattern} AND pg_has_role(nspowner, 'USAGE')`),
  );
  // Another process may be dropping it too.
  for (const { name } of rows)
    if (name && hasEnded(Number(name.split('_').at(-2)))) await drop(name).catch(() => {});
}
