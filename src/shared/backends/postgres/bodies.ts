import type { PayloadRef } from '../../core/ports.ts';
import { type BodyChange, foreverMs } from '../../failures/dead-letters/decide-body.ts';
import type { Server } from './server.ts';
import { raw, type Sql, sql } from './sql.ts';
import { hasId } from './table.ts';
import type { Tables } from './tables.ts';

// Further members of a `WITH` clause, which change a large body if `written` has a row.

const isWritten = raw('EXISTS (SELECT FROM written)');

export const droppingBody = ({ payloads }: Tables, body: PayloadRef | undefined): Sql =>
  body ? sql`, dropped AS (${payloads.remove([body.id], isWritten)})` : raw('');

export function keepingBody(
  { clock }: Server,
  { payloads }: Tables,
  { keep, leastMs, keepMs }: BodyChange,
): Sql {
  if (!keep) return raw('');
  const after = (ms: number) =>
    ms < foreverMs ? sql`${clock.now()} + ${ms}::float8 * interval '1 ms'` : undefined;
  return sql`, kept AS (UPDATE ${payloads.name} t SET expires_at = ${after(keepMs) ?? raw('NULL')}
    WHERE ${hasId([keep.id])} AND t.expires_at < ${after(leastMs) ?? raw("'infinity'")} AND ${isWritten})`;
}
