import type { EntryRow, ParkedRow, Queries } from '../../shared/backends/store/inspection.ts';
import { checkedKey, type SequenceRef } from '../../shared/core/message.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import { isActive } from '../../shared/delay/decide.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import { searchConsumers } from '../names/read-consumers.ts';
import type { MessageRecords } from './history.ts';
import { readableCursor } from './read-head.ts';
import { readFurtherOrigins } from './read-origins.ts';
import { parkedOfKeys } from './read-parked.ts';
import { maxRowsPerKey, type Reading } from './reading.ts';

/** The message that is asked for, and the reads that the answer may cost. */
export interface MessageSearch {
  readonly reading: Reading;
  readonly key: string;
  readonly stream: string | undefined;
  /** The only consumer to read, if the caller has named one. */
  readonly only: string | undefined;
  readonly reads: number;
}

/** How many items at this cost can still be read, besides the reserve. */
export const affordable = ({ reading, reads }: MessageSearch, cost: number, reserve = 0): number =>
  Math.max(Math.floor((reads - reading.summary().reads - reserve) / cost), 0);

/** Everything that is stored under a message's key. */
export type MessageRows = Awaited<ReturnType<typeof readMessageRows>>;

/** @throws MALFORMED_MESSAGE for an invalid key; STORE_UNAVAILABLE */
export async function readMessageRows(search: MessageSearch) {
  const { reading, key, stream, only, reads } = search;
  const { queries, sources } = reading;
  const asked = checkedKey(key, 'the key');
  // The search for consumers gets a fifth of the reads.
  const [all, ofId] = await Promise.all([
    only === undefined
      ? searchConsumers(queries, sources.consumers ?? [], affordable(search, 3 * 5))
      : { rows: [only], isMore: false },
    queries.delayById(key),
  ]);
  const byId = ofId?.target === '' ? undefined : ofId;
  // A pasted key often has white space around it.
  const keys = [...new Set([asked, asked.trim(), ...(byId ? [byId.key] : [])])];
  const keyFilters = keys.map((key) => ({ key }));
  const [entries, delaysByKey, dead] = await Promise.all([
    queries.entriesOfKeys(keys, maxRowsPerKey, stream && publishedNameOf(stream)),
    Promise.all(keys.map((key) => queries.delaysOfKey(key, maxRowsPerKey))),
    reading.letters(['dead', 'retrying'], ...keyFilters),
  ]);
  // A message that waits under this key comes before an ended message that had it as its id.
  const waiting = isActive(byId) ? [] : (delaysByKey[0]?.filter(isActive) ?? []);
  const delays = [...new Set([waiting, byId ?? [], ...delaysByKey].flat())];
  // A record that is not done takes a second read.
  const recordReads = 2 * keys.length;
  const looked = withFirst(all.rows, dead).slice(
    0,
    Math.max(affordable(search, recordReads, reads / 4), 1),
  );
  const firstRounds = looked.map((consumer) => ({ consumer, round: 0 }));
  const records = await recordsOf(reading, keys, firstRounds);
  // A message that could not be parsed has no dedup record.
  const mayBeDiscarded =
    records.length < looked.length ||
    records.some(({ record }) => record.state !== 'done') ||
    // A redrive may have given the message a second sequence number.
    entries.some((one) =>
      records.some(({ record }) => placeKey(record.seqRef) !== placeKey(placeOf(one))),
    );
  const letters = [
    ...dead,
    ...(mayBeDiscarded ? await reading.letters(['closed'], ...keyFilters) : []),
  ];
  const isAsked = (place: SequenceRef | null | undefined): place is SequenceRef =>
    !!place && (!stream || [stream, publishedNameOf(stream)].includes(place.stream));
  // A message that another database numbered has no record here until it runs.
  const isUnknown = [entries, delays, records, dead].every(({ length }) => length === 0);
  const parkedReads = isUnknown ? Math.min(affordable(search, 2), maxParkedReads) : 0;
  const searched = await parkedOfKeys(queries, looked, { keys, stream }, parkedReads);
  // A cancellation that matched nothing has an entry too, which must not hide a message.
  if (ofId && isUnknown && searched.length === 0) delays.push(ofId);
  const places = new Map(
    [
      ...entries.map(placeOf),
      ...delays.map(({ seqRef }) => seqRef),
      ...records.map(({ record }) => record.seqRef),
      ...letters.map(placeOf),
      ...searched.map((row) => placeOf({ ...row, stream: publishedNameOf(row.stream) })),
    ]
      .filter(isAsked)
      .map((place) => [placeKey(place), place]),
  );
  const known = [...places.values()].slice(
    0,
    Math.max(Math.floor(maxPositions / Math.max(looked.length, 1)), 1),
  );
  const unfinished = [...dead, ...records.filter(({ record }) => record.state !== 'done')];
  const fitting =
    known.length === 0
      ? looked.length
      : Math.max(affordable(search, 2 * known.length, 3 * headReads), 1);
  const consumers = withFirst(withFirst(looked, records), unfinished).slice(0, fitting);
  const positions = await positionsOf(
    queries,
    known,
    consumers,
    () => affordable(search, 4, 2 * headReads) > 0,
  );
  return {
    /** The key as it was typed, without surrounding white space, and as its delay id names it. */
    keys,
    /** The cost of one consumer's dedup records. */
    recordReads,
    entries,
    delays,
    records,
    letters,
    /** The sequence numbers that the key has. */
    places: known,
    positions,
    /** The consumers that were read, and those for which the reads did not suffice. */
    consumers,
    unchecked: all.rows.filter((consumer) => !consumers.includes(consumer)),
    hasMoreConsumers: all.isMore,
  };
}

/** How many pairs of cursor and parked message are looked up. */
const maxPositions = 50;
/** How many parked messages are searched for a key that nothing else knows. */
const maxParkedReads = 100;
/** What the diagnosis of a stream usually takes at most. */
export const headReads = 12;

/** Moves the consumers of the rows to the front. */
function withFirst(
  consumers: readonly string[],
  rows: readonly { readonly consumer: string }[],
): readonly string[] {
  const first = consumers.filter((consumer) => rows.some((row) => row.consumer === consumer));
  return [...new Set([...first, ...consumers])];
}

export const placeKey = (place: SequenceRef | null | undefined): string =>
  place ? JSON.stringify([place.stream, place.epoch, place.sequence]) : '';

export const placeOf = ({
  stream,
  epoch,
  seq,
}: Pick<EntryRow, 'stream' | 'epoch' | 'seq'>): SequenceRef | undefined =>
  stream === '' ? undefined : { stream, epoch, sequence: seq };

export type FoundRecord = NonNullable<MessageRecords['record']> & {
  readonly consumer: string;
  readonly recordKey: string;
};
/** What one consumer has stored about a message. Empty if no consumer knows the message. */
export type ConsumerRows = {
  readonly consumer?: string;
  readonly cursor?: MessageRecords['cursor'];
  readonly parked?: ParkedRow | undefined;
  readonly record?: FoundRecord | undefined;
  readonly orderedAs?: string;
  /** Whether the message may have a later record, in a replay that was not searched. */
  readonly hasUnreadRounds?: boolean;
};

/** Each consumer's dedup records of the keys, from the store or else from Redis. */
export async function recordsOf(
  reading: Reading,
  keys: readonly string[],
  consumers: readonly { readonly consumer: string; readonly round: number }[],
): Promise<readonly FoundRecord[]> {
  const asked = consumers.flatMap(({ consumer, round }) =>
    keys.map((key) => ({ consumer, recordKey: dedupIdOf({ consumer, key, round }) })),
  );
  const found = await reading.records(asked.map(({ recordKey }) => recordKey));
  return asked.flatMap((one, index) => (found[index] ? [{ ...found[index], ...one }] : []));
}

/**
 * Each consumer's cursor in the streams, and its parked messages at the places. A place does not
 * name its origin, so that is found by its epoch.
 */
async function positionsOf(
  queries: Queries,
  places: readonly SequenceRef[],
  consumers: readonly string[],
  mayRead: () => boolean,
) {
  const asked = places.flatMap((place) =>
    consumers.map((consumer) => ({ ...place, seq: place.sequence, consumer, place })),
  );
  type Position = (typeof asked)[number] & Pick<ConsumerRows, 'cursor' | 'parked' | 'orderedAs'>;
  const read = async (wanted: typeof asked): Promise<Position[]> => {
    const found = await queries.places(wanted);
    return wanted.flatMap((one, index) => {
      const [cursor, parked] = [readableCursor(found[index]?.cursor, one), found[index]?.parked];
      return cursor || parked ? { ...one, cursor, parked } : [];
    });
  };
  const isOfEpoch = ({ cursor, parked, epoch }: Position) =>
    parked !== undefined || cursor?.record.epoch === epoch || cursor?.record.prevEpoch === epoch;
  const positions: Position[] = [];
  for (const first of await read(asked)) {
    const names = isOfEpoch(first) || !mayRead() ? [] : await readFurtherOrigins(queries, first);
    const others =
      names.length > 0 ? await read(names.map((stream) => ({ ...first, stream }))) : [];
    const other = others.find(isOfEpoch);
    positions.push(other ? { ...other, orderedAs: other.stream } : first);
  }
  return positions;
}
