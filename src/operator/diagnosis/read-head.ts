import type {
  ConsumerStream,
  CounterRow,
  CursorRow,
  ParkedRow,
  StreamStart,
} from '../../shared/backends/store/inspection.ts';
import type { Problem } from '../../shared/core/diagnosis.ts';
import { unlessUnreadable } from '../../shared/core/errors.ts';
import { shortName } from '../../shared/core/names.ts';
import type { Stored } from '../../shared/core/ports.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import { type Cursor, cursorKeyOf } from '../../shared/fifo/cursor.ts';
import { decodeCursor } from '../../shared/fifo/decode.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import { asideNameOf, isAsideName, publishedNameOf } from '../../shared/fifo/stream-names.ts';
import { diagnose, nextOf, seesPublisher } from './decide.ts';
import { replayFactsOf } from './decide-replaying.ts';
import type { StreamFacts } from './facts.ts';
import { readDelayAt } from './read-delay.ts';
import { parkedAhead } from './read-parked.ts';
import { firstStreamLetters } from './read-stream-letters.ts';
import type { Reading } from './reading.ts';

/** A stream's facts, with the rows that a page shows. */
export type Head = StreamFacts & {
  readonly counter: CounterRow | undefined;
  /** The first parked messages from the next sequence number on. */
  readonly waiting: readonly ParkedRow[];
};

export function readableCursor(
  row: CursorRow | undefined,
  { consumer, stream }: ConsumerStream,
): Stored<Cursor> | undefined {
  try {
    return row && decodeCursor(row, cursorKeyOf(consumer, stream));
  } catch (error) {
    return unlessUnreadable(error);
  }
}

export const limitsOf = (sources: Reading['sources'], consumer: string): StreamFacts['limits'] => ({
  gapTimeoutMs: fifoOptions.gapTimeoutMs.default,
  startAt: 1,
  ...sources.limitsOf?.(consumer),
});

export const problemOfHead = ({ consumer, stream }: ConsumerStream, head: Head): Problem => ({
  consumer,
  stream,
  ...(head.key !== undefined && { key: head.key }),
  diagnosis: diagnose(head),
});

/**
 * Reads why a stream does not advance: 3 or 4 reads for a blocked or idle stream, and usually up to 6
 * more for the others.
 * @param start the first of those reads, if the caller has made them
 * @throws MALFORMED_MESSAGE for an invalid name; RECORD_UNREADABLE; STORE_UNAVAILABLE
 */
export async function readHead(
  reading: Reading,
  owner: ConsumerStream,
  parkedLimit = 1,
  start?: StreamStart,
): Promise<Head> {
  const [head, pausesOf, registered = []] = await Promise.all([
    readRecords(reading, owner, parkedLimit, start),
    reading.pauses(),
    reading.sources.registered?.(),
  ]);
  const replay = replayFactsOf(registered.filter(({ consumer }) => consumer === owner.consumer));
  return { ...head, ...pausesOf(owner.consumer), replay };
}

async function readRecords(
  reading: Reading,
  { consumer, stream }: ConsumerStream,
  parkedLimit: number,
  start: StreamStart | undefined,
): Promise<Head> {
  const { queries, sources } = reading;
  const stored = start ?? (await queries.stream({ consumer, stream }, publishedNameOf(stream)));
  const cursor = stored.cursor && decodeCursor(stored.cursor, cursorKeyOf(consumer, stream));
  const ahead = await parkedAhead(
    queries,
    { consumer, stream },
    cursor?.record,
    parkedLimit,
    start,
  );
  const limits = limitsOf(sources, consumer);
  const [lowest] = ahead.waiting;
  // A very long name is hashed in a derived name, and a user's own name may look like a derived one.
  const publishedAs = lowest?.publishedAs ?? publishedNameOf(stream);
  const { counter } =
    publishedAs === publishedNameOf(stream)
      ? stored
      : await queries.stream({ consumer, stream }, publishedAs);
  const position = {
    of: 'stream',
    limits,
    cursor,
    counter,
    lowest,
    ...ahead,
    nowMs: queries.nowMs(),
  } as const;
  if (lowest && isAsideName(stream) && publishedAs !== stream)
    return { ...position, aside: lowest, key: lowest.key };
  const { epoch, seq } = nextOf(position);
  const parked = lowest?.epoch === epoch && lowest.seq === seq ? lowest : undefined;
  const { state, cause, failure } = diagnose(position);
  if (state === 'done' && cursor?.record.source) {
    const first = { consumer, stream: asideNameOf(stream), epoch: 0, seq: 0 };
    const [aside] = await queries.parkedFrom(first, 1);
    return { ...position, aside, key: aside?.key };
  }
  if (
    state === 'blocked' ||
    state === 'done' ||
    cause === 'epoch-ending' ||
    (state === 'unknown' && !counter)
  )
    return { ...position, key: parked?.key };

  const place = { stream: publishedAs, epoch, seq };
  const isSeen = seesPublisher(position);
  const entry = parked || !isSeen ? undefined : await queries.entryAt(place);
  const key = parked?.key ?? entry?.key;
  if (state === 'running' || state === 'hung' || state === 'retrying') {
    // The dedup record names the process, and has the error, which a stored cursor may lack.
    const isNeeded =
      key !== undefined && (cause === 'handler-hung' || (cause === 'handler-failed' && !failure));
    const [run] = isNeeded
      ? await reading.records([dedupIdOf({ consumer, key, round: cursor?.record.round ?? 0 })])
      : [];
    return { ...position, key, run };
  }
  if (parked) return { ...position, key };

  const { delay, isDelayUnknown } = isSeen
    ? await readDelayAt(reading, place, entry, position)
    : {};
  const queued = delay && (await reading.withQueue(delay));
  const absent = { ...position, key, entry, isDelayUnknown, delay: queued };
  const found = diagnose(absent);
  if (found.state === 'delayed' || found.cause === 'unpublished' || found.state === 'unknown')
    return absent;
  const isMissingUnseen = found.state === 'missing' && found.isPublisherUnseen;
  // Pub/Sub's own dead-letter policy takes a message without a trace in its stream.
  const states =
    found.action === 'skip' || isMissingUnseen
      ? (['dead', 'retrying', 'closed'] as const)
      : (['dead', 'retrying'] as const);
  const all = await (key === undefined
    ? firstStreamLetters(reading, states, { consumer, stream: publishedAs })
    : reading.letters(states, { consumer, key }));
  const letters = (all ?? []).filter(
    (one) => one.stream === publishedAs && one.epoch === epoch && one.seq === seq,
  );
  const resentAtMs = Math.max(
    0,
    ...letters.filter(({ retries }) => retries > 0).map(({ writtenAtMs }) => writtenAtMs),
  );
  const consumerTopics = found.state === 'missing' ? await sources.topicsOf?.(consumer) : undefined;
  return {
    ...absent,
    consumerTopics,
    filter: isMissingUnseen && !isSeen ? await readFilter(reading, consumer, lowest) : undefined,
    resentAtMs,
    areLettersUnread: !all,
    letter: letters.find(({ state }) => state !== 'closed'),
  };
}

/** The filter of the subscription that delivered a parked message. */
async function readFilter(
  reading: Reading,
  consumer: string,
  parked: ParkedRow | undefined,
): Promise<string | undefined> {
  const all = (await reading.recordOf(consumer))?.subscriptions ?? [];
  const own = all.filter(({ name }) => shortName(name) === shortName(parked?.subscription));
  // The subscription that delivered it may have been replaced since.
  const candidates = own.length > 0 ? own : all;
  return candidates.every(({ filter }) => filter !== '') ? candidates[0]?.filter : undefined;
}
