import { checkedKey, hash, type SequenceRef } from '../../shared/core/message.ts';
import { isReadable } from '../../shared/core/records.ts';
import { consumerScope, recordIdOf } from '../../shared/dedup/run.ts';
import { consumersIn } from '../../shared/diagnosis/read-consumers.ts';
import { resultName } from '../../shared/diagnosis/read-message.ts';
import type { ConsumerStream, CursorRow, DelayRow, EntryRow, ParkedRow, Queries } from '../../shared/store/inspection.ts';
import { isWaiting } from './decide.ts';
import { decideWhereabouts, type Step, stepsOf, type Traces, type Whereabouts } from './life.ts';
import type { Answer, Sources } from './sources.ts';
import { checkedCursor, mostOfKey } from './stream.ts';

/** The life of one message with one consumer. */
export type Life = {
  /** `undefined`: no consumer knows it. */
  readonly consumer: string | undefined;
  /** Its number; `undefined` for a message without a stream. */
  readonly place: SequenceRef | undefined;
  readonly topic: string | undefined;
  readonly messageId: string | undefined;
  /** The id under which it is delayed, for `cancel` and `reschedule`. */
  readonly delayId: string | undefined;
  readonly now: Whereabouts;
  /** In order of time. */
  readonly steps: readonly Step[];
  /** What `readBody` takes: its message, where that is stored, and what its run returned. */
  readonly body: string | undefined;
  readonly result: string | undefined;
};

/** `lives` is empty where nothing is stored under the key. */
export type MessageAnswer = Answer & { readonly key: string; readonly lives: readonly Life[] };

/**
 * What became of a message, by its key or its delay id. Until a consumer has handled it, a message that an earlier version stored needs its stream too;
 * a message in direct mode appears only on its stream's page.
 * @throws MALFORMED_MESSAGE for an invalid key; STORE_UNAVAILABLE
 */
export async function readMessage(sources: Sources, key: string, stream?: string): Promise<MessageAnswer> {
  const queries = sources.store.inspect.begin();
  const asked = checkedKey(key, 'the key');
  const [consumers, byId] = await Promise.all([consumersIn(queries, sources.consumers), queries.delayById(key)]);
  // A pasted key often has white space around it.
  const keys = [...new Set([asked, asked.trim(), ...(byId ? [byId.key] : [])])];
  const firstRounds = consumers.map((consumer) => ({ consumer, round: 0 }));
  const [entries, delays, records] = await Promise.all([
    queries.entriesOfKeys(keys, mostOfKey, stream),
    delaysOf(queries, keys, byId),
    recordsOf(sources, queries, keys, firstRounds),
  ]);
  const isAsked = (place: SequenceRef | null | undefined): place is SequenceRef => !!place && (!stream || place.stream === stream);
  const places = new Map(
    [...entries.map(placeOf), ...delays.map(({ seqRef }) => seqRef), ...records.map(({ record }) => record.seqRef)]
      .filter(isAsked)
      .map((place) => [placeKey(place), place]),
  );
  const known = [...places.values()].slice(0, Math.max(Math.floor(mostPositions / Math.max(consumers.length, 1)), 1));
  const positions = await positionsOf(queries, known, consumers);
  const nowMs = queries.nowMs();

  const lives: Life[] = [];
  for (const place of [...known, ...(stream ? [] : [undefined])]) {
    const isHere = (other: SequenceRef | null | undefined) => placeKey(other) === placeKey(place);
    const entry = entries.find((one) => isHere(placeOf(one)));
    const delay = delays.find(({ seqRef }) => isHere(seqRef));
    const positionOf = (consumer: string) => place && positions.get(`${placeKey(place)} ${consumer}`);
    const rounds = consumers.map((consumer) => ({ consumer, round: positionOf(consumer)?.cursor?.record.round ?? 0 }));
    const laterRounds = rounds.filter(({ round }) => round > 0);
    const replayed = await recordsOf(sources, queries, keys, laterRounds);
    const seen = rounds.flatMap(({ consumer, round }) => {
      const position = positionOf(consumer);
      // The run before a replay says nothing about a sequence number that has yet to run again.
      const isAhead = round > 0 && (place?.sequence ?? 0) > (position?.cursor?.record.last ?? 0);
      const record = [...replayed, ...(isAhead ? [] : records)].find((one) => one.consumer === consumer && isHere(one.record.seqRef));
      return record || position ? [{ consumer, record, ...position }] : [];
    });
    if (!entry && !delay && seen.length === 0) continue;
    for (const { consumer, record, cursor, parked } of seen.length > 0 ? seen : [{ consumer: undefined } as Seen]) {
      const traces: Traces = { place, entry, delay, record, cursor, parked, nowMs };
      const now = decideWhereabouts(traces);
      const stored = parked?.body ?? (delay && isWaiting(delay) ? delay.body : undefined);
      lives.push({
        consumer,
        place,
        topic: entry?.topic ?? delay?.target,
        messageId: record?.record.messageId || parked?.messageId || entry?.messageId || delay?.messageId || undefined,
        delayId: delay?.id,
        now,
        steps: stepsOf(traces),
        body: stored ?? (entry && (entry.state !== 'published' || entry.keepBody) ? entry.body : undefined),
        result: record?.record.state === 'done' ? resultName(record.recordKey) : undefined,
      });
    }
  }
  return { key, lives, ...queries.summary() };
}

/** How many pairs of cursor and parked message are looked up. */
const mostPositions = 50;

const placeKey = (place: SequenceRef | null | undefined): string =>
  place ? JSON.stringify([place.stream, place.epoch, place.sequence]) : '';

const placeOf = ({ stream, epoch, seq }: EntryRow): SequenceRef | undefined =>
  stream === '' ? undefined : { stream, epoch, sequence: seq };

type FoundRecord = NonNullable<Traces['record']> & { readonly consumer: string; readonly recordKey: string };
type Position = Pick<Traces, 'cursor'> & { readonly parked: ParkedRow | undefined };
type Seen = Partial<Position> & { readonly consumer: string | undefined; readonly record?: FoundRecord | undefined };

async function delaysOf(queries: Queries, keys: readonly string[], byId: DelayRow | undefined): Promise<readonly DelayRow[]> {
  const found = (await Promise.all(keys.map((key) => queries.delaysOfKey(key, mostOfKey)))).flat();
  return byId ? [byId, ...found.filter(({ id }) => id !== byId.id)] : found;
}

/** Each consumer's dedup records of the keys, from the store or else from Redis. */
async function recordsOf(
  { redis }: Sources,
  queries: Queries,
  keys: readonly string[],
  consumers: readonly { readonly consumer: string; readonly round: number }[],
): Promise<readonly FoundRecord[]> {
  const asked = consumers.flatMap(({ consumer, round }) =>
    keys.map((key) => ({ consumer, recordKey: recordIdOf(consumerScope(consumer), hash(key), round) })),
  );
  const recordKeys = asked.map(({ recordKey }) => recordKey);
  const [inStore, inRedis] = await Promise.all([
    queries.records(recordKeys),
    Promise.all(recordKeys.map((key) => redis?.records.get(key))),
  ]);
  return asked.flatMap((one, index) => {
    const found = inStore[index] ?? inRedis[index];
    return found && isReadable(found.record) ? [{ ...found, ...one }] : [];
  });
}

/** A cursor that this version cannot read must not hide the others. */
function readableCursor(row: CursorRow | undefined, owner: ConsumerStream): Traces['cursor'] {
  try {
    return checkedCursor(row, owner);
  } catch {
    return undefined;
  }
}

/** Each consumer's cursor in the streams, and its parked messages at the places. */
async function positionsOf(queries: Queries, places: readonly SequenceRef[], consumers: readonly string[]) {
  const asked = places.flatMap((place) => consumers.map((consumer) => ({ ...place, seq: place.sequence, consumer })));
  const found = await queries.places(asked);
  return new Map<string, Position>(
    asked.flatMap((place, index) => {
      const [cursor, parked] = [readableCursor(found[index]?.cursor, place), found[index]?.parked];
      return cursor || parked ? [[`${placeKey(place)} ${place.consumer}`, { cursor, parked }] as const] : [];
    }),
  );
}
