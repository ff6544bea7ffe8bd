import { streamIdOf } from '../../core/stream-id.ts';
import { pause } from '../../core/time.ts';
import type { Numbering } from '../../outbox/decide.ts';
import { entryIdOf, type StreamStore } from '../../outbox/store.ts';
import { bodyBytesOf, shareStatements } from './connection/shared-statements.ts';
import { sqlState, sqlStateOf, storedName } from './decide.ts';
import { conditionalWrites } from './records.ts';
import { lockTimeoutCondition, lockTimeoutMs, type Server } from './server.ts';
import { list, prepared, sql } from './sql.ts';
import { newVersion } from './table.ts';
import type { Tables } from './tables.ts';

/**
 * A transaction that holds a counter will change it, so `append` waits for that without a
 * connection.
 */
const hardlyWaiting = lockTimeoutCondition(1);

type Append = Numbering & { readonly id: string };

/**
 * `StreamStore.append`. Streams share a statement, in which the entries of each are written only if
 * its counter is.
 */
export function postgresAppend(server: Server, { streams, outbox }: Tables): StreamStore['append'] {
  const appendAll = async (appends: readonly Append[]) => {
    const version = newVersion();
    const keepMs = 'forever' as const;
    const counters = appends.map(({ id, counter, expected }) => ({
      id,
      record: counter,
      keepMs,
      ...(expected !== 'absent' && { expected }),
    }));
    const entries = appends.flatMap(({ id, entries }) =>
      entries.map((record) => ({ id: entryIdOf(record), record, keepMs, counterId: id })),
    );
    const owners = sql`unnest(${list(entries.map(({ id }) => storedName(id)))}, ${list(entries.map(({ counterId }) => storedName(counterId)))})`;
    const isCounted = sql`r.id IN (SELECT e.id FROM ${owners} AS e (id, counter) WHERE e.counter IN (SELECT id FROM put))`;
    const rows = await server.run(
      prepared(sql`WITH ${conditionalWrites(streams, counters, version, hardlyWaiting)},
      written AS (${outbox.insert(entries, version, 'fail', isCounted)}) SELECT id FROM put`),
    );
    const counted = new Set(rows.map(({ id }) => id));
    return appends.map(({ id, counter }) =>
      counted.has(storedName(id)) ? { counter, version } : undefined,
    );
  };

  const append = shareStatements(server.queue, {
    sizeOf: ({ id, entries }: Append) => ({
      items: Math.max(entries.length, 1),
      bytes: entries.reduce((sum, entry) => sum + bodyBytesOf(entry), 0),
      ids: [id],
    }),
    sendTogether: async (appends) => (await appendAll(appends)).map((response) => ({ response })),
    async sendAlone(one) {
      try {
        return (await appendAll([one]))[0];
      } catch (error) {
        if (sqlStateOf(error) === sqlState.lockNotAvailable)
          await pause(server.system.clock, lockTimeoutMs);
        // Of the other errors, only a key that already has a sequence number counts as a conflict.
        else if (sqlStateOf(error) !== sqlState.uniqueViolation) throw error;
        return undefined;
      }
    },
  });
  return async (stream, numbering) => append({ ...numbering, id: streamIdOf(stream) });
}
