import type { ConsumerStream, Queries } from '../../shared/backends/store/inspection.ts';
import { cursorNameOf, originPrefixOf, publishedNameOf } from '../../shared/fifo/stream-names.ts';

/** More origins of one stream are not listed. */
const maxOrigins = 10;

/** The names under which a consumer has a cursor for the further origins of a stream. */
export async function originsWithCursor(
  queries: Queries,
  { consumer, stream }: ConsumerStream,
): Promise<readonly string[]> {
  if (publishedNameOf(stream) !== stream) return [];
  const { rows } = await queries.cursors(consumer, originPrefixOf(stream), maxOrigins);
  return rows.map((row) => row.stream);
}

/**
 * The names under which a consumer orders the further origins of a stream: 2 reads if there are
 * none. An origin whose first message is missing has parked messages, and no cursor.
 */
export async function readFurtherOrigins(
  queries: Queries,
  { consumer, stream }: ConsumerStream,
): Promise<readonly string[]> {
  if (publishedNameOf(stream) !== stream) return [];
  const prefix = originPrefixOf(stream);
  const names = new Set(await originsWithCursor(queries, { consumer, stream }));
  for (let after = prefix; names.size < maxOrigins;) {
    const [parked] = await queries.parkedByStream({ consumer, stream: after }, 1);
    if (!parked?.stream.startsWith(prefix)) break;
    names.add(cursorNameOf(parked.stream));
    after = parked.stream;
  }
  return [...names].sort();
}
