import { coordinationIds } from '../../core/coordination.ts';
import { encodeName, hash } from '../../core/message.ts';
import { ledgerKeyOf } from '../../delay/ledger.ts';
import { ownerIdOf } from '../../failures/dead-letters/store.ts';
import { unorderedIdOf } from '../../outbox/store.ts';
import type { ProbeLock, ProbeNames, ProbeStore } from '../store/probes.ts';
import { storedName } from './decide.ts';
import { postgresRecordStore } from './records.ts';
import type { Server } from './server.ts';
import { instant, joined, raw, type Sql, sql } from './sql.ts';
import { createTable, hasId } from './table.ts';
import type { Tables } from './tables.ts';

const hourMs = 3_600_000;

/** Ids are ASCII, and are compared by bytes. */
const startingWith = (start: string): Sql => sql`(t.id >= ${start} AND t.id < ${`${start}\x7f`})`;
const anyOf = (conditions: readonly Sql[]): Sql => joined([raw('false'), ...conditions], ' OR ');

/** The lock is a coordination record. */
export function postgresProbeStore(server: Server, tables: Tables): ProbeStore {
  const locks = createTable<ProbeLock>(server, { name: tables.relays.tableName });

  const rowsOf = (names: ProbeNames) => {
    const { consumer, streams, unordered, delayIds, sinceMs } = names;
    const scope = encodeName(consumer, 'the consumer');
    const counters = streams.map((stream) => encodeName(stream, 'the stream'));
    const entries = delayIds.map(ledgerKeyOf);
    const outbox = [
      ...streams.map((stream) => `${hash(stream)}~`),
      ...unordered.map((entry) => unorderedIdOf(entry, '')),
    ];
    const hours = sql`t.hour_at BETWEEN ${instant(sinceMs - hourMs)} AND ${instant(sinceMs + hourMs)}`;
    return [
      [tables.consumers, hasId([scope])],
      [tables.dedup, startingWith(`${scope}~`)],
      [tables.cursors, startingWith(`${scope}~`)],
      [tables.parked, sql`t.consumer = ${storedName(consumer)}`],
      [
        tables.deadLetters,
        sql`t.state IN ('dead', 'retrying', 'closed') AND t.consumer = ${storedName(consumer)}`,
      ],
      [tables.retries, sql`t.owner = ${ownerIdOf(names)}`],
      [tables.streams, hasId(counters)],
      [tables.relays, hasId(streams.map(coordinationIds.relayLease))],
      [tables.outbox, anyOf(outbox.map(startingWith))],
      [tables.delays, hasId(entries)],
      [tables.duplicates, sql`${hours} AND strpos(t.record, ${`"${scope}~`}) > 0`],
    ] as const;
  };

  return {
    locks: postgresRecordStore(server, locks),
    removeLock: async (key, version) =>
      void (await server.run(locks.remove([key], sql`t.version::text = ${version}`))),
    async erase(names) {
      let count = 0;
      for (const [{ name }, condition] of rowsOf(names))
        count += (await server.run(sql`DELETE FROM ${name} t WHERE ${condition} RETURNING t.id`))
          .length;
      return count;
    },
  };
}
