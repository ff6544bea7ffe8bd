import { memoized } from '../../../core/lazy.ts';
import type { Version } from '../../../core/ports.ts';
import type { DedupRecord } from '../../../dedup/decide.ts';
import { doneInUnit } from '../../../dedup/decide-units.ts';
import type { UnitWrites } from '../../../dedup/transactions.ts';
import type { UnitCursor } from '../../../fifo/store.ts';
import type { Command, Statement } from '../connection/driver.ts';
import { storedName } from '../decide.ts';
import { lockTimeoutMs, type Server } from '../server.ts';
import {
  always,
  joined,
  named,
  prepared,
  raw,
  type Sql,
  sql,
  statementOf,
  templateOf,
} from '../sql.ts';
import { isUntouchedRow, newVersion, type Write } from '../table.ts';
import type { Tables } from '../tables.ts';
import { commitStatement, type Marks } from './commit-writes.ts';
import { releaseSavepoint } from './handler-attempt.ts';

// A unit locks its keys and streams by writes that have not committed (protocol 9.5). Other
// transactions cannot read a new row, and notice it only because their own insert waits.

/** A record's lifetime counts from its write, so a longer transaction writes its records again. */
const rewriteAfterMs = 1_000;

/** The lock by which a single message finds a running duplicate without a wait. */
const tryLock = (lock: Sql): Sql =>
  sql`(SELECT pg_try_advisory_xact_lock(hashtextextended(${lock}, 0)))`;

// The server has no room for an advisory lock on each key of a batch, so a timeout ends the wait.
const isImpatient = raw(
  `(SELECT set_config('lock_timeout', '${lockTimeoutMs}', true) FROM earlier) IS NOT NULL`,
);

/** The statements of one unit. */
export interface UnitStatements {
  /** Writes the final records. `is_locked` is true if all keys were absent and no cursor had changed. */
  readonly opening: Statement;
  /** The dedup records to write again before the commit. */
  rewritten(): Marks['records'];
  /**
   * Rolls the handler back, and commits claims in place of the final records. A full rollback would
   * let a duplicate run before the failed attempt is recorded.
   */
  commitOfClaims(): readonly Command[];
}

export function createUnitWrites({ settings, clock, system }: Server, tables: Tables) {
  const { dedup, cursors } = tables;

  /** What follows `WITH`: the writes, and a query that compares the number of their rows with `count`. */
  function counted(writes: readonly Sql[], count: number, fields: string) {
    const queries = joined(writes.map((write, n) => sql`${raw(`put${n}`)} AS (${write})`));
    const written = raw(writes.map((_, n) => `TABLE put${n}`).join(' UNION ALL '));
    // Protection: a unit runs only if it has written all its rows.
    const isLocked = sql`count(*) = ${count}`;
    return sql`${queries} SELECT (${isLocked})::text AS is_locked, ${raw(fields)} FROM (${written}) put`;
  }

  /** @param rows what the message writes: its key, its cursor or both */
  function templateFor(rows: 'key' | 'cursor' | 'both', limits: string) {
    const [version, mayWrite] = [named('unit', 'version'), tryLock(named('unit', 'lock'))];
    const isAbsent = sql`NOT EXISTS (SELECT FROM ${dedup.name} t WHERE t.id = ${named('unit', 'id')})`;
    // A second unit on the same revision of the cursor would repeat the fence of the first.
    const mayMove = sql`${mayWrite} AND ${isUntouchedRow} AND ${rows === 'both' ? always : isAbsent}`;
    const writes = [
      ...(rows === 'cursor' ? [] : [dedup.insert('named', version, 'skip', mayWrite)]),
      ...(rows === 'key' ? [] : [cursors.update('named', version, mayMove)]),
    ];
    return templateOf(sql`WITH ${counted(writes, writes.length, `${limits} AS limits`)}`);
  }
  const knownTemplatesFor = memoized((limits: string) =>
    memoized((rows: Parameters<typeof templateFor>[0]) => templateFor(rows, limits)),
  );

  function openingOf(
    { keys, moves, isBatch }: UnitWrites<UnitCursor>,
    records: readonly Write<DedupRecord>[],
    version: Version,
    limits: string,
  ): Statement {
    const moved = moves.map(({ key: id, final: record, expected }) => ({
      id,
      record,
      expected,
      keepMs: 'forever' as const,
    }));
    if (!isBatch) {
      const [id, [record], [move]] = [keys[0]?.documentId ?? '', records, moved];
      const rows = record && move ? 'both' : record ? 'key' : 'cursor';
      // A simulated time is part of the template.
      const fill = clock.isSimulated()
        ? templateFor(rows, limits)
        : knownTemplatesFor(limits)(rows);
      return fill({
        unit: { version, id: storedName(id), lock: JSON.stringify([settings.schema, id]) },
        dedup: record && dedup.valuesOf(record),
        cursors: move && cursors.valuesOf(move),
      });
    }
    const writes = [
      dedup.insert(records, version, 'skip', isImpatient),
      ...(moved[0] ? [cursors.update(moved, version, isImpatient)] : []),
    ];
    // The handler gets the earlier timeout back.
    const fields = `${limits} AS limits, set_config('lock_timeout', (SELECT timeout FROM earlier), true) AS timeout`;
    const opening = sql`WITH earlier AS MATERIALIZED (SELECT current_setting('lock_timeout') AS timeout),
      ${counted(writes, records.length + moved.length, fields)}`;
    return { ...statementOf(prepared(opening)), mayFail: true };
  }

  return (unit: UnitWrites<UnitCursor>, keepMs: number, limits: string): UnitStatements => {
    const version = newVersion();
    const beganMs = system.clock.monotonicMs();
    const recorded = unit.keys.filter(({ isUnrecorded }) => !isUnrecorded);
    const records = recorded.map(({ documentId: id, claim }) => ({
      id,
      record: doneInUnit(claim),
      keepMs,
    }));
    const replacing = (documentId: string, record: DedupRecord) => ({
      documentId,
      record,
      keepMs,
      expected: version,
    });
    for (const move of unit.moves) move.onVersion(version);
    return {
      opening: openingOf(unit, records, version, limits),
      rewritten: () =>
        system.clock.monotonicMs() - beganMs < rewriteAfterMs
          ? []
          : records.map(({ id, record }) => replacing(id, record)),
      commitOfClaims() {
        const { true: inStreams, false: others = [] } = Object.groupBy(
          recorded,
          ({ isInStream }) => `${isInStream}` as const,
        );
        const claims = others.map(({ documentId, claim }) => replacing(documentId, claim));
        const moves = unit.moves.map(({ key, claim }) => ({
          key,
          cursor: claim,
          expected: version,
          unpark: [],
        }));
        const claiming = commitStatement(tables, { records: claims, read: new Map() }, moves);
        const ids = inStreams?.map(({ documentId }) => documentId);
        // Protection: a unit that fails commits none of its final records.
        const statements = [claiming, ...(ids ? [dedup.remove(ids, always)] : [])];
        return ['ROLLBACK TO ptk_step', releaseSavepoint, ...statements.map(statementOf), 'COMMIT'];
      },
    };
  };
}
