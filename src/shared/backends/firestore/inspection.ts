import type { Firestore } from '@google-cloud/firestore';
import type { PayloadRef } from '../../core/ports.ts';
import type { Entry } from '../../outbox/decide.ts';
import { isUnusableDatabase } from '../google/decide-firestore-setup.ts';
import { codeOf, grpcCode } from '../google/grpc.ts';
import type { IndexDefinition, Inspection, Queries } from '../store/inspection.ts';
import { parseBodyPath } from '../store/rows.ts';
import { deadLetterQueries } from './inspect-dead-letters.ts';
import { delayQueries } from './inspect-delays.ts';
import { carriedEntry, entryFields, outboxQueries } from './inspect-outbox.ts';
import { createReader, type Reader } from './inspect-reader.ts';
import { recordQueries } from './inspect-records.ts';
import { streamQueries } from './inspect-streams.ts';
import type { FirestoreParts } from './parts.ts';
import { runQuery } from './queries.ts';
import { attributesOf, storedOf } from './records.ts';

export const firestoreInspection = (parts: FirestoreParts): Inspection => ({
  begin() {
    const reader = createReader(parts);
    const { nowMs, fetchNowMs, summary } = reader;
    return {
      ...streamQueries(reader),
      ...outboxQueries(reader),
      ...delayQueries(reader),
      ...recordQueries(reader),
      ...deadLetterQueries(reader),
      nowMs,
      fetchNowMs,
      summary,
      message: (body) => readMessage(reader, body),
    };
  },
  indexChecks: (definitions) =>
    definitions.map(({ table, fields }) => {
      const index = { table: parts.collection(table).path, fields };
      return { ...index, exists: () => hasIndex(parts.db, index) };
    }),
});

async function readMessage(reader: Reader, body: string): ReturnType<Queries['message']> {
  const { table, id } = parseBodyPath(body);
  const [document] = await reader.documents(
    [reader.collection(`ptk-${table}`).doc(id)],
    ['message', 'payload', ...entryFields],
  );
  const record =
    document && storedOf<Entry & { readonly payload?: PayloadRef | null }>(document)?.record;
  if (record?.message) {
    const { data, attributes, orderingKey } = record.message;
    return {
      message: { data, attributes: attributesOf(attributes), ...(orderingKey && { orderingKey }) },
    };
  }
  const message = record && table === 'outbox' && (await carriedEntry(reader, record))?.message;
  if (message) return { message };
  return record?.payload ? { payload: record.payload } : undefined;
}

/**
 * Runs a query that no other index serves: it compares all fields but the last, and orders by the
 * last.
 */
export async function hasIndex(
  db: Firestore,
  { table, fields }: IndexDefinition,
): Promise<boolean> {
  const compared = fields
    .slice(0, -1)
    .reduce((query, field) => query.where(field, '==', ''), db.collection(table).limit(1));
  try {
    await runQuery(compared.orderBy(fields.at(-1) ?? ''));
    return true;
  } catch (error) {
    if (codeOf(error) === grpcCode.failedPrecondition && !isUnusableDatabase(error)) return false;
    throw error;
  }
}
