import type { OutgoingMessage } from '../../../core/message.ts';
import type { PayloadRef } from '../../../core/ports.ts';
import type { Inspection, Queries } from '../../store/inspection.ts';
import { parseBodyPath } from '../../store/rows.ts';
import type { Server } from '../server.ts';
import { sql } from '../sql.ts';
import { hasId } from '../table.ts';
import type { Tables } from '../tables.ts';
import { deadLetterQueries } from './dead-letters.ts';
import { delayQueries } from './delays.ts';
import { readHealth } from './health.ts';
import { outboxQueries } from './outbox.ts';
import { createReader } from './reader.ts';
import { recordQueries } from './records.ts';
import { streamQueries } from './streams.ts';

/** The queries of the console and `doctor`. Each reads a range of one index, up to its limit. */
export const postgresInspection = (server: Server, tables: Tables): Inspection => ({
  begin() {
    const reader = createReader(server);
    const { nowMs, fetchNowMs, summary } = reader;
    return {
      ...streamQueries(reader, tables),
      ...outboxQueries(reader, tables),
      ...delayQueries(reader, tables),
      ...recordQueries(reader, tables),
      ...deadLetterQueries(reader, tables, server.settings.schema),
      nowMs,
      fetchNowMs,
      summary,
      message: (body) => readMessage(tables, body),
    };
  },
  indexChecks: () => [],
  health: () => readHealth(server, tables),
  databaseName: async () =>
    (await server.run(sql`SELECT current_database()::text AS name`))[0]?.name ?? undefined,
});

type HasMessage = {
  readonly message?: OutgoingMessage | null;
  readonly payload?: PayloadRef | null;
};

async function readMessage(tables: Tables, body: string): ReturnType<Queries['message']> {
  const { table, id } = parseBodyPath(body);
  const [found] = await tables[table].select(hasId([id]));
  const { message, payload } = (found?.record ?? {}) as HasMessage;
  if (!message) return payload ? { payload } : undefined;
  const { data, attributes, orderingKey } = message;
  return { message: { data, attributes, ...(orderingKey && { orderingKey }) } };
}
