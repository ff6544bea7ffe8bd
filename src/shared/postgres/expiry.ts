import type { Server } from './server.ts';
import { joined, raw, sql } from './sql.ts';
import type { Tables } from './tables.ts';

/** Rows of each table that one statement deletes. */
export const expiryBatch = 500;

/** `Store.expire`. It skips the rows that a transaction or another process holds. */
export const postgresExpiry = ({ run, clock }: Server, tables: Tables) =>
  async function expire(): Promise<boolean> {
    const all = Object.values(tables);
    const deletes = all.map(({ name }, index) => {
      const expired = sql`SELECT id FROM ${name} WHERE expires_at < ${clock.start()} ORDER BY expires_at LIMIT ${expiryBatch} FOR UPDATE SKIP LOCKED`;
      return sql`${raw(`deleted_${index}`)} AS (DELETE FROM ${name} WHERE id = ANY (ARRAY(${expired})) RETURNING 1)`;
    });
    const counts = all.map((_, index) => raw(`(SELECT count(*) FROM deleted_${index})`));
    const [row] = await run(
      sql`WITH ${joined(deletes)} SELECT greatest(${joined(counts)})::text AS most`,
    );
    return Number(row?.most) === expiryBatch;
  };
