import type { EntryRow, ParkedRow, Queries } from '../../shared/backends/store/inspection.ts';
import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import { checkedKey, type SequenceRef } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import { isActive } from '../../shared/delay/decide.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import { searchConsumers } from '../names/read-consumers.ts';
import { pauseOf } from '../subscriptions/decide-pause.ts';
import { diagnose, passedBy } from './decide.ts';
import { type ReplayOfMessage, replayOfMessage, subscriptionOf } from './decide-covering-replay.ts';
import type { LetterFacts } from './facts.ts';
import { type HistoryEvent, historyEventsOf, type MessageRecords } from './history.ts';
import { searchDeadLetter } from './read-dead-letter.ts';
import { readableCursor, readHead, unlessUnreadable } from './read-head.ts';
import { readFurtherOrigins } from './read-origins.ts';
import { parkedOfKeys } from './read-parked.ts';
import { readOrderingQueue } from './read-queue.ts';
import { readSubscriptionAges } from './read-subscription-ages.ts';
import { beginReading, maxRowsPerKey, type Reading } from './reading.ts';
import type { ReadResult, Sources } from './sources.ts';

/**
 * The name of a handler's result for `readBody`. Its record may be in Redis, so the store cannot
 * name it.
 */
export const resultName = (recordKey: string): string => `ptk-dedup/${recordKey}`;

/** The history of one message at one consumer. */
export type MessageHistory = {
  /** `undefined` if no consumer knows the message. */
  readonly consumer: string | undefined;
  /** Its sequence number; `undefined` for a message without a stream. */
  readonly place: SequenceRef | undefined;
  /** The name under which the consumer orders it, if that is not the stream's own. */
  readonly orderedAs?: string;
  readonly topic: string | undefined;
  readonly messageId: string | undefined;
  /** The message's delay id, for `cancel` and `reschedule`. */
  readonly delayId: string | undefined;
  readonly diagnosis: Diagnosis;
  /** The consumer's subscription, and the replay of it that covers the message, if they are known. */
  readonly subscription?: string | undefined;
  readonly replay?: ReplayOfMessage | undefined;
  /** The message's history, oldest event first. */
  readonly steps: readonly HistoryEvent[];
  /** References for `readBody`: the message, if it is stored, and the handler's result. */
  readonly body: string | undefined;
  readonly result: string | undefined;
};

/** `lives` is empty if nothing is stored under the key. */
export type MessageReport = ReadResult & {
  readonly key: string;
  readonly lives: readonly MessageHistory[];
  /** The consumers for which the reads did not suffice. */
  readonly unchecked: readonly string[];
  /** There may be unregistered consumers that were not found. */
  readonly hasMoreConsumers: boolean;
  /** The paused subscriptions that have no record of the message, and may hold it in Pub/Sub. */
  readonly paused: readonly string[];
};

export type MessageOptions = {
  /** Read only this consumer. */
  readonly consumer?: string | undefined;
  /**
   * Consumers are left out to stay within this many reads. The diagnosis of one stream may go
   * beyond it.
   */
  readonly reads?: number;
};

/**
 * What became of a message, by its key or its delay id. Until a consumer has handled it, a message
 * that an earlier version stored needs its stream too; a message in direct mode appears only on its
 * stream's page.
 * @throws MALFORMED_MESSAGE for an invalid key; STORE_UNAVAILABLE
 */
export async function readMessage(
  sources: Sources,
  key: string,
  stream?: string,
  options: MessageOptions = {},
): Promise<MessageReport> {
  const { consumer: only, reads = 5_000 } = options;
  const reading = beginReading(sources);
  const { queries } = reading;
  const asked = checkedKey(key, 'the key');
  /** How many things at this cost can still be read, besides the reserve. */
  const affordable = (cost: number, reserve = 0) =>
    Math.max(Math.floor((reads - reading.summary().reads - reserve) / cost), 0);
  // The search for consumers gets a fifth of the reads.
  const [all, ofId] = await Promise.all([
    only === undefined
      ? searchConsumers(queries, sources.consumers ?? [], affordable(3 * 5))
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
    Math.max(affordable(recordReads, reads / 4), 1),
  );
  const firstRounds = looked.map((consumer) => ({ consumer, round: 0 }));
  const records = await recordsOf(reading, keys, firstRounds);
  // A message that could not be parsed has no dedup record.
  const mayBeDiscarded =
    records.length < looked.length || records.some(({ record }) => record.state === 'failed');
  const letters = [
    ...dead,
    ...(mayBeDiscarded ? await reading.letters(['closed'], ...keyFilters) : []),
  ];
  const isAsked = (place: SequenceRef | null | undefined): place is SequenceRef =>
    !!place && (!stream || [stream, publishedNameOf(stream)].includes(place.stream));
  // A message that another database numbered has no record here until it runs.
  const isUnknown = [entries, delays, records, dead].every(({ length }) => length === 0);
  const parkedReads = isUnknown ? Math.min(affordable(2), maxParkedReads) : 0;
  const searched = await parkedOfKeys(queries, looked, { keys, stream }, parkedReads);
  // A cancellation that matched nothing has an entry too, which must not hide a message.
  if (ofId && isUnknown && searched.length === 0) delays.push(ofId);
  const places = new Map(
    [
      ...entries.map(placeOf),
      ...delays.map(({ seqRef }) => seqRef),
      ...records.map(({ record }) => record.seqRef),
      ...dead.map(placeOf),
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
    known.length === 0 ? looked.length : Math.max(affordable(2 * known.length, 3 * headReads), 1);
  const consumers = withFirst(withFirst(looked, records), unfinished).slice(0, fitting);
  const unchecked = new Set(all.rows.filter((consumer) => !consumers.includes(consumer)));
  const positions = await positionsOf(
    queries,
    known,
    consumers,
    () => affordable(4, 2 * headReads) > 0,
  );
  const nowMs = queries.nowMs();

  const pausesOf = await reading.pauses();
  const registered = (await sources.registered?.()) ?? [];
  const lives: MessageHistory[] = [];
  for (const place of [...known, ...(stream ? [] : [undefined])]) {
    const isHere = (other: SequenceRef | null | undefined) => placeKey(other) === placeKey(place);
    const entry = entries.find((one) => isHere(placeOf(one)));
    const delay = delays.find(({ seqRef }) => isHere(seqRef));
    const rounds = consumers.map((consumer) => {
      const position = positions.find((one) => one.place === place && one.consumer === consumer);
      return { consumer, position, round: position?.cursor?.record.round ?? 0 };
    });
    const laterRounds = rounds.filter(({ round }) => round > 0);
    for (const { consumer } of laterRounds.splice(Math.max(affordable(recordReads), 1)))
      unchecked.add(consumer);
    const replayed = await recordsOf(reading, keys, laterRounds);
    const seen = rounds.flatMap(({ consumer, position, round }): Seen[] => {
      // The run before a replay says nothing about a sequence number that has yet to run again.
      const isAhead = round > 0 && (place?.sequence ?? 0) > (position?.cursor?.record.last ?? 0);
      const record = [...replayed, ...(isAhead ? [] : records)].find(
        (one) => one.consumer === consumer && isHere(one.record.seqRef),
      );
      return record || position ? [{ consumer, record, ...position }] : [];
    });
    const lettersHere = letters.filter((letter) => isHere(placeOf(letter)));
    // A message that could not be parsed, or that Pub/Sub's own policy took, has no dedup record.
    for (const { consumer, state } of lettersHere)
      if (
        consumer !== '' &&
        consumer === (only ?? consumer) &&
        state !== 'closed' &&
        !seen.some((one) => one.consumer === consumer)
      )
        seen.push({ consumer });
    if (!entry && !delay && seen.length === 0) continue;
    if (seen.length === 0) seen.push({});
    const queued = delay && (await reading.withQueue(delay));
    for (const { consumer, record, cursor, parked, orderedAs } of seen) {
      const isUndecided = consumer !== undefined && place && record?.record.state !== 'done';
      const isOpen = isUndecided && !(cursor && passedBy(cursor.record, place));
      if (isOpen && lives.length > 0 && affordable(headReads) === 0) unchecked.add(consumer);
      if (consumer !== undefined && unchecked.has(consumer)) continue;
      const head = isOpen
        ? await readHead(reading, { consumer, stream: orderedAs ?? place.stream }).catch(
            unlessUnreadable,
          )
        : undefined;
      const byKey = await firstUnhandled(
        reading,
        lettersHere.filter((one) => one.consumer === (consumer ?? '') || one.consumer === ''),
      );
      const mayHaveOtherKey = !byKey && isUndecided && !isOpen;
      const { letter = byKey, notChecked } = mayHaveOtherKey
        ? await searchDeadLetter(reading, consumer, place, affordable(2))
        : {};
      const orderingQueue = record && (await readOrderingQueue(reading, record.consumer, record));
      const found = { place, entry, delay: queued, cursor, parked };
      const topic = entry?.topic ?? delay?.target;
      const subscription = subscriptionOf(registered, consumer, topic);
      const replay =
        consumer === undefined || subscription === undefined
          ? undefined
          : replayOfMessage({ consumer, subscription }, { ...found, record });
      const facts = {
        ...found,
        coveringReplay: replay?.isEstimate ? undefined : replay,
        run: record,
        cursor: head?.cursor ?? cursor,
        letter,
        isLetterOutdated: letter && (await reading.isOutdated(letter)),
        stream: head,
        orderingQueue,
        ...pausesOf(consumer),
        nowMs,
      };
      const isUndelivered =
        consumer === undefined && diagnose({ of: 'message', ...facts }).cause === 'undelivered';
      const topicSubscriptions =
        isUndelivered && topic
          ? await readSubscriptionAges(reading, topic, affordable(1))
          : undefined;
      const diagnosis = {
        ...diagnose({ of: 'message', ...facts, topicSubscriptions }),
        ...(notChecked && { notChecked }),
      };
      const dependsOnTask = [delay, head?.delay].some(isActive);
      const stored = parked?.body ?? (delay && isActive(delay) ? delay.body : undefined);
      lives.push({
        consumer,
        place,
        ...(orderedAs && { orderedAs }),
        topic,
        messageId:
          record?.record.messageId ||
          parked?.messageId ||
          entry?.messageId ||
          delay?.messageId ||
          undefined,
        delayId: delay?.id,
        diagnosis: dependsOnTask ? reading.withNotChecked(diagnosis) : diagnosis,
        subscription,
        replay,
        steps: historyEventsOf({ ...found, record, isUnhandled: diagnosis.cause !== 'done' }),
        body:
          stored ??
          (entry && (entry.state !== 'published' || entry.keepBody) ? entry.body : undefined),
        result: record?.record.state === 'done' ? resultName(record.recordKey) : undefined,
      });
    }
  }
  const topics = lives.flatMap(({ topic }) => (topic ? shortName(topic) : []));
  const pauses = registered.flatMap((one) => pauseOf(one) ?? []);
  const paused = pauses.filter(
    ({ consumer, topic }) =>
      consumer === (only ?? consumer) &&
      !lives.some((life) => life.consumer === consumer) &&
      (topic === '' || topics.length === 0 || topics.includes(shortName(topic))),
  );
  return {
    key,
    lives,
    paused: paused.map(({ subscription }) => subscription),
    unchecked: [...unchecked],
    hasMoreConsumers: all.isMore,
    ...reading.summary(),
  };
}

/** How many pairs of cursor and parked message are looked up. */
const maxPositions = 50;
/** How many parked messages are searched for a key that nothing else knows. */
const maxParkedReads = 100;
/** What the diagnosis of a stream usually takes at most. */
const headReads = 12;

/** Moves the consumers of the rows to the front. */
function withFirst(
  consumers: readonly string[],
  rows: readonly { readonly consumer: string }[],
): readonly string[] {
  const first = consumers.filter((consumer) => rows.some((row) => row.consumer === consumer));
  return [...new Set([...first, ...consumers])];
}

const placeKey = (place: SequenceRef | null | undefined): string =>
  place ? JSON.stringify([place.stream, place.epoch, place.sequence]) : '';

const placeOf = ({
  stream,
  epoch,
  seq,
}: Pick<EntryRow, 'stream' | 'epoch' | 'seq'>): SequenceRef | undefined =>
  stream === '' ? undefined : { stream, epoch, sequence: seq };

type FoundRecord = NonNullable<MessageRecords['record']> & {
  readonly consumer: string;
  readonly recordKey: string;
};
type Seen = {
  readonly consumer?: string;
  readonly cursor?: MessageRecords['cursor'];
  readonly parked?: ParkedRow | undefined;
  readonly record?: FoundRecord | undefined;
  readonly orderedAs?: string;
};

/** Each consumer's dedup records of the keys, from the store or else from Redis. */
async function recordsOf(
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
  type Position = (typeof asked)[number] & Pick<Seen, 'cursor' | 'parked' | 'orderedAs'>;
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

/** Of several dead letters under a key, one whose message is handled must not hide the others. */
async function firstUnhandled(reading: Reading, letters: readonly LetterFacts[]) {
  const open = letters.filter(({ state }) => state !== 'closed');
  if (open.length > 1) for (const one of open) if (!(await reading.isOutdated(one))) return one;
  return letters[0];
}
