import type { DelayRow, EntryRow } from '../../shared/backends/store/inspection.ts';
import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import { unlessUnreadable } from '../../shared/core/errors.ts';
import type { SequenceRef } from '../../shared/core/message.ts';
import { isGivenUp } from '../../shared/dedup/record.ts';
import { isActive } from '../../shared/delay/decide.ts';
import { diagnose, passedBy } from './decide.ts';
import { type ReplayOfMessage, replayOfMessage, subscriptionOf } from './decide-covering-replay.ts';
import type { DelayFacts, LetterFacts } from './facts.ts';
import { type HistoryEvent, historyEventsOf } from './history.ts';
import { searchDeadLetter } from './read-dead-letter.ts';
import type { ReadEnds } from './read-ended.ts';
import { readHead } from './read-head.ts';
import {
  affordable,
  type ConsumerRows,
  type FoundRecord,
  headReads,
  type MessageRows,
  type MessageSearch,
  placeKey,
  placeOf,
  recordsOf,
} from './read-message-rows.ts';
import { readOrderingQueue } from './read-queue.ts';
import { readSubscriptionAges } from './read-subscription-ages.ts';
import type { Reading } from './reading.ts';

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

/** What all histories of one report share. */
export interface HistoryParts {
  readonly search: MessageSearch;
  readonly rows: MessageRows;
  readonly nowMs: number;
  readonly readEnds: ReadEnds;
  readonly pausesOf: Awaited<ReturnType<Reading['pauses']>>;
  readonly registered: Parameters<typeof subscriptionOf>[0];
}

/** What is stored about the message at one sequence number, or without a stream. */
interface RowsAtPlace {
  readonly place: SequenceRef | undefined;
  readonly entry: EntryRow | undefined;
  readonly delay: (DelayRow & DelayFacts) | undefined;
  readonly letters: MessageRows['letters'];
}

/**
 * One history for each sequence number of the key and each consumer that knows the message.
 * `unchecked` has the consumers for which the reads did not suffice.
 */
export async function readHistories(
  parts: HistoryParts,
): Promise<{ readonly histories: MessageHistory[]; readonly unchecked: string[] }> {
  const { search, rows } = parts;
  const histories: MessageHistory[] = [];
  const unchecked = new Set(rows.unchecked);
  for (const place of [...rows.places, ...(search.stream ? [] : [undefined])]) {
    const entry = rows.entries.find((one) => isAt(place, placeOf(one)));
    const delay = rows.delays.find(({ seqRef }) => isAt(place, seqRef));
    const letters = rows.letters.filter((letter) => isAt(place, placeOf(letter)));
    const recorded = await readConsumerRows(parts, place, unchecked);
    const seen = withDeadLetterConsumers(recorded, letters, search.only);
    if (!entry && !delay && seen.length === 0) continue;
    const here = { place, entry, delay: delay && (await search.reading.withQueue(delay)), letters };
    for (const ofConsumer of seen.length > 0 ? seen : [noConsumer]) {
      const waiting = waitingStreamOf(place, ofConsumer);
      if (waiting && histories.length > 0 && affordable(search, headReads) === 0)
        unchecked.add(waiting.consumer);
      if (ofConsumer.consumer !== undefined && unchecked.has(ofConsumer.consumer)) continue;
      histories.push(await readHistory(parts, here, ofConsumer));
    }
  }
  return { histories, unchecked: [...unchecked] };
}

const noConsumer: ConsumerRows = {};

const isAt = (place: SequenceRef | undefined, other: SequenceRef | null | undefined): boolean =>
  placeKey(other) === placeKey(place);

/**
 * The retry of a dead letter runs without a sequence number. Once the retry has ended, its record
 * belongs to the dead letter's sequence number.
 */
function placeOfRecord(
  { entries, letters, places }: MessageRows,
  { consumer, record }: FoundRecord,
): SequenceRef | undefined {
  if (record.seqRef) return record.seqRef;
  if (record.state !== 'done' && !isGivenUp(record)) return undefined;
  // A message without a stream may have the same key.
  return places.findLast((place) => {
    const entry = entries.find((one) => isAt(place, placeOf(one)));
    const letter = letters.find((one) => one.consumer === consumer && isAt(place, placeOf(one)));
    return entry?.messageId ? entry.messageId === record.messageId : (letter?.retries ?? 0) > 0;
  });
}

/** How many of a stream's replays are searched for the latest run of a message. */
const maxRounds = 5;

const unreadRounds = {
  what: 'runs in earlier replays',
  why: `only the last ${maxRounds} replays of the stream were searched`,
};

/** The latest round comes first. Later replays need not have covered the message. */
const roundsToRead = (of: {
  readonly consumer: string;
  readonly round: number;
  readonly isAhead: boolean;
}) =>
  Array.from({ length: of.isAhead ? 1 : Math.min(of.round, maxRounds) }, (_, back) => ({
    consumer: of.consumer,
    round: of.round - back,
  }));

/**
 * Each consumer's record and position. If the remaining reads do not suffice for a consumer's
 * record of a replay, that consumer is added to `unchecked`.
 */
async function readConsumerRows(
  { search, rows }: HistoryParts,
  place: SequenceRef | undefined,
  unchecked: Set<string>,
): Promise<readonly ConsumerRows[]> {
  const { consumers, positions, records } = rows;
  const rounds = consumers.map((consumer) => {
    const position = positions.find((one) => one.place === place && one.consumer === consumer);
    const { round = 0, last = 0 } = position?.cursor?.record ?? {};
    // The run before a replay says nothing about a sequence number that has yet to run again.
    return { consumer, position, round, isAhead: round > 0 && (place?.sequence ?? 0) > last };
  });
  const laterRounds = rounds.filter(({ round }) => round > 0);
  const cost =
    rows.recordReads * Math.max(1, ...laterRounds.map((one) => roundsToRead(one).length));
  for (const { consumer } of laterRounds.splice(Math.max(affordable(search, cost), 1)))
    unchecked.add(consumer);
  const replayed = await recordsOf(search.reading, rows.keys, laterRounds.flatMap(roundsToRead));
  return rounds.flatMap(({ consumer, position, round, isAhead }): ConsumerRows[] => {
    const record = [...replayed, ...(isAhead ? [] : records)].find(
      (one) => one.consumer === consumer && isAt(place, placeOfRecord(rows, one)),
    );
    const hasUnreadRounds = !isAhead && round > maxRounds && !(record && replayed.includes(record));
    return record || position ? [{ consumer, record, ...position, hasUnreadRounds }] : [];
  });
}

/** A message that could not be parsed, or that Pub/Sub's own policy took, has no dedup record. */
function withDeadLetterConsumers(
  recorded: readonly ConsumerRows[],
  letters: MessageRows['letters'],
  only: string | undefined,
): readonly ConsumerRows[] {
  const seen = [...recorded];
  for (const { consumer, state, closing, retries } of letters)
    if (
      consumer !== '' &&
      consumer === (only ?? consumer) &&
      // A retry may have handled it so long ago that its dedup record has expired.
      (state !== 'closed' || closing || retries === 0) &&
      !seen.some((one) => one.consumer === consumer)
    )
      seen.push({ consumer });
  return seen;
}

/** The consumer's stream that still waits for the message; `undefined` once it is done or passed. */
function waitingStreamOf(
  place: SequenceRef | undefined,
  { consumer, record, cursor, orderedAs }: ConsumerRows,
): { readonly consumer: string; readonly stream: string } | undefined {
  if (consumer === undefined || !place || record?.record.state === 'done') return undefined;
  if (cursor && passedBy(cursor.record, place)) return undefined;
  return { consumer, stream: orderedAs ?? place.stream };
}

/** The message's dead letter. A message that its stream has passed may have one under another key. */
async function readLetter(
  search: MessageSearch,
  { place, letters }: RowsAtPlace,
  ofConsumer: ConsumerRows,
) {
  const { consumer, record } = ofConsumer;
  const byKey = await firstUnhandled(
    search.reading,
    letters.filter((one) => one.consumer === (consumer ?? '') || one.consumer === ''),
  );
  const isUndecided = consumer !== undefined && place && record?.record.state !== 'done';
  const mayHaveOtherKey = !byKey && isUndecided && !waitingStreamOf(place, ofConsumer);
  const { letter = byKey, notChecked } = mayHaveOtherKey
    ? await searchDeadLetter(search.reading, consumer, place, affordable(search, 2))
    : {};
  return { letter: letter ?? (await readClosedInReplay(search, place, ofConsumer)), notChecked };
}

/** A key whose first run succeeded can have a closed dead letter from a replay. */
async function readClosedInReplay(
  { reading }: MessageSearch,
  place: SequenceRef | undefined,
  { record, cursor }: ConsumerRows,
): Promise<LetterFacts | undefined> {
  if (!record || !cursor?.record.round || !isGivenUp(record.record)) return undefined;
  const closed = await reading.letters(['closed'], { key: record.record.key });
  return closed.find((one) => one.consumer === record.consumer && isAt(place, placeOf(one)));
}

async function readHistory(
  { search, nowMs, readEnds, pausesOf, registered }: HistoryParts,
  here: RowsAtPlace,
  ofConsumer: ConsumerRows,
): Promise<MessageHistory> {
  const { reading } = search;
  const { place, entry, delay } = here;
  const { consumer, record, cursor, parked, orderedAs } = ofConsumer;
  const waiting = waitingStreamOf(place, ofConsumer);
  const head = waiting && (await readHead(reading, waiting).catch(unlessUnreadable));
  const { letter, notChecked: ofLetter } = await readLetter(search, here, ofConsumer);
  const notChecked = ofConsumer.hasUnreadRounds ? [...(ofLetter ?? []), unreadRounds] : ofLetter;
  const orderingQueue = record && (await readOrderingQueue(reading, record.consumer, record));
  const found = { place, entry, delay, cursor, parked };
  const topic = entry?.topic ?? delay?.target;
  const subscription = subscriptionOf(registered, consumer, topic);
  const replay =
    consumer === undefined || subscription === undefined
      ? undefined
      : replayOfMessage({ consumer, subscription }, { ...found, record });
  const key = entry?.key ?? record?.record.key ?? search.key;
  const facts = {
    ...found,
    ...(await readEnds({ ...found, key, run: record, letter })),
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
      ? await readSubscriptionAges(reading, topic, affordable(search, 1))
      : undefined;
  const diagnosis = {
    ...diagnose({ of: 'message', ...facts, topicSubscriptions }),
    ...(notChecked && { notChecked }),
  };
  const dependsOnTask = [delay, head?.delay].some(isActive);
  const stored = parked?.body ?? (delay && isActive(delay) ? delay.body : undefined);
  return {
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
    steps: historyEventsOf({ ...found, record, letter }, diagnosis),
    body:
      stored ?? (entry && (entry.state !== 'published' || entry.keepBody) ? entry.body : undefined),
    result: record?.record.state === 'done' ? resultName(record.recordKey) : undefined,
  };
}

/** Of several dead letters under a key, one whose message is handled must not hide the others. */
async function firstUnhandled(reading: Reading, letters: readonly LetterFacts[]) {
  const open = letters.filter(({ state }) => state !== 'closed');
  if (open.length > 1) for (const one of open) if (!(await reading.isOutdated(one))) return one;
  return open[0] ?? letters.toSorted((one, other) => other.deadAtMs - one.deadAtMs)[0];
}
