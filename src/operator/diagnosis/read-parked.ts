import type {
  ConsumerStream,
  LimitedRows,
  ParkedRow,
  Queries,
  StreamStart,
} from '../../shared/backends/store/inspection.ts';
import type { Cursor } from '../../shared/fifo/cursor.ts';
import { relationToRestore } from '../../shared/fifo/restore/decide-restore.ts';

/** The further reads if all of the first messages were rolled back. A page diagnoses many streams. */
const readsBehindRolledBack = 4;

/**
 * The first parked messages that wait for a cursor. A message that a restore of its publisher has
 * rolled back waits only for a sweep to remove it, and so does not show a gap.
 */
export async function parkedAhead(
  queries: Queries,
  owner: ConsumerStream,
  cursor: Cursor | undefined,
  limit: number,
  start?: StreamStart,
): Promise<{ readonly waiting: readonly ParkedRow[]; readonly isParkedUnread?: boolean }> {
  const next = { ...owner, epoch: cursor?.epoch ?? 0, seq: cursor ? cursor.last + 1 : 0 };
  const waits = ({ epoch, seq: sequence, source }: ParkedRow): boolean =>
    !cursor || !source || relationToRestore(cursor, { epoch, sequence, source }) !== 'rolledBack';
  if (start?.parked === 0) return { waiting: [] };
  const lowest = limit === 1 ? start?.lowest : undefined;
  const isAhead = lowest && (lowest.epoch - next.epoch || lowest.seq - next.seq) >= 0;
  const first = isAhead ? [lowest] : await queries.parkedFrom(next, limit);
  const last = first[limit - 1];
  if (!last || first.some(waits)) return { waiting: first.filter(waits) };
  const behind = { ...owner, epoch: last.epoch, seq: last.seq + 1 };
  const further = await queries.parkedFrom(behind, readsBehindRolledBack);
  return {
    waiting: further.filter(waits).slice(0, limit),
    isParkedUnread: further.length === readsBehindRolledBack && !further.some(waits),
  };
}

/**
 * The lowest parked message in each of a consumer's streams after `after.stream`, by name: `wanted`
 * of them, or a few more.
 */
export async function lowestParked(
  queries: Queries,
  { consumer, stream: after }: ConsumerStream,
  wanted: number,
): Promise<readonly ParkedRow[]> {
  const found: ParkedRow[] = [];
  // One stream may have a million messages, so this jumps from stream to stream. Each query asks
  // for two rows for each stream that the previous one found.
  for (let size = 2, stream = after; found.length < wanted && size > 0;) {
    const messages = await queries.parkedByStream({ consumer, stream }, size);
    const lowest = messages.filter((row, index) => row.stream !== messages[index - 1]?.stream);
    found.push(...lowest);
    stream = lowest.at(-1)?.stream ?? stream;
    size = messages.length < size ? 0 : 2 * Math.min(lowest.length, wanted - found.length);
  }
  return found;
}

/**
 * Searches the consumers' parked messages for the keys, which are not indexed. It reads about
 * `mostReads` messages, of the named stream or else of the first streams.
 */
export async function parkedOfKeys(
  queries: Queries,
  consumers: readonly string[],
  { keys, stream }: { readonly keys: readonly string[]; readonly stream: string | undefined },
  mostReads: number,
): Promise<readonly ParkedRow[]> {
  const limit = Math.floor(mostReads / Math.max(consumers.length, 1));
  if (limit < 1) return [];
  const found = await Promise.all(
    consumers.map((consumer) =>
      stream
        ? queries.parkedFrom({ consumer, stream, epoch: 0, seq: 0 }, limit)
        : queries.parkedByStream({ consumer, stream: '' }, limit),
    ),
  );
  return found.flat().filter(({ key }) => key !== undefined && keys.includes(key));
}

const dueFirst = 5;

/**
 * Streams of all consumers that have parked messages, the longest parked first. It stops after
 * about `mostReads`.
 */
export async function streamsWithParked(
  queries: Queries,
  mostReads: number,
): Promise<LimitedRows<ConsumerStream>> {
  const until = queries.summary().reads + Math.max(mostReads, 1);
  const readsLeft = () => until - queries.summary().reads;
  const oldest: ConsumerStream[] = [];
  /** The consumers that have more parked messages than that. */
  const consumers: string[] = [];
  // These have waited longest for a sweep, so a stuck stream is found among many that move.
  for (let after = ''; ;) {
    if (readsLeft() <= 0) return { rows: oldest, isMore: true };
    const found = await queries.parkedByDueTime(after, dueFirst);
    oldest.push(...found);
    const [first, last] = [found[0], found[dueFirst - 1]];
    if (!first || !last) break;
    // The query runs on into the next consumer, which is read again from its start.
    after = found.findLast(({ consumer }) => consumer !== last.consumer)?.consumer ?? last.consumer;
    if (first.consumer === last.consumer) consumers.push(after);
  }
  const lowest: ParkedRow[] = [];
  let isMore = false;
  for (const [index, consumer] of consumers.entries()) {
    const wanted = Math.floor(readsLeft() / 2 / (consumers.length - index));
    const found = wanted > 0 ? await lowestParked(queries, { consumer, stream: '' }, wanted) : [];
    isMore ||= found.length >= wanted;
    lowest.push(...found);
  }
  return { rows: [...oldest, ...lowest.sort((a, b) => a.parkedAtMs - b.parkedAtMs)], isMore };
}
