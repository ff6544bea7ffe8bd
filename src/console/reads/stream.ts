import type { Stored, Version } from '../../shared/core/ports.ts';
import { type Cursor, cursorKeyOf, cursorOf } from '../../shared/fifo/cursor.ts';
import type { Place } from '../../shared/fifo/store.ts';
import type { ConsumerStream, Count, CounterRow, CursorRow, ParkedRow, Queries } from '../../shared/store/inspection.ts';
import { decideStandstill, isWaiting, nextOf, type Remedies, remediesOf, type Sight, type Standstill } from './decide.ts';
import { type Answer, mostCounted, type Sources } from './sources.ts';

/** The state of one sequence number for a consumer. `skipped`: skipped, or below the consumer's start. `missing`: assigned, but not delivered. */
export type Square = { readonly seq: number } & (
  | { readonly state: 'done' | 'skipped' | 'running' | 'missing' }
  | ({ readonly state: 'parked' } & Pick<ParkedRow, 'reason' | 'parkedAtMs' | 'key' | 'messageId' | 'body'>)
);

/** How far a consumer has come. */
export type Position = Pick<Cursor, 'last' | 'start' | 'epoch' | 'round' | 'attempts' | 'prevEpoch' | 'prevLast'> & {
  readonly writtenAtMs: number;
  /** What a button sends back, so that it changes only what its page showed. */
  readonly version: Version;
};

export type StreamAnswer = Answer & {
  readonly consumer: string;
  readonly stream: string;
  /** `undefined` where nobody has numbered such a stream. */
  readonly numbering: CounterRow | undefined;
  /** `undefined` where the consumer has finished no message of it. */
  readonly position: Position | undefined;
  readonly standstill: Standstill;
  readonly remedies: Remedies;
  /** From `last` − 20 to `last` + 50, as far as there are numbers. */
  readonly squares: readonly Square[];
  readonly parked: Count;
};

/** @throws RECORD_UNREADABLE for a cursor that a later version wrote, or that was edited into something else */
export const checkedCursor = (row: CursorRow | undefined, { consumer, stream }: ConsumerStream): Stored<Cursor> | undefined =>
  row && { ...row, record: cursorOf(row.record, cursorKeyOf(consumer, stream)) };

const [before, behind] = [20, 50];
/** How many outbox entries or delayed messages are read for one key. */
export const mostOfKey = 10;

/**
 * A consumer's position in a stream, and why it does not advance: 65 reads at most.
 * @throws MALFORMED_MESSAGE for an invalid name; RECORD_UNREADABLE for a cursor that a later version wrote; STORE_UNAVAILABLE
 */
export async function readStream({ store }: Sources, consumer: string, stream: string): Promise<StreamAnswer> {
  const queries = store.inspect.begin();
  const { counter: numbering, cursor: row } = await queries.stream({ consumer, stream });
  const cursor = checkedCursor(row, { consumer, stream });
  const from = { consumer, stream, epoch: cursor?.record.epoch ?? 0, seq: cursor ? cursor.record.last + 1 : 0 };
  const [waiting, parked] = await Promise.all([queries.parkedFrom(from, behind), queries.countParked(from, mostCounted)]);
  const [lowest] = waiting;
  const sight: Sight = { cursor, numbering, lowest, entry: undefined, delay: undefined, nowMs: queries.nowMs() };
  const found = decideStandstill(sight);
  // The outbox entry adds something only if the message has not been delivered.
  const isOpen = found.kind === 'lost' || (found.kind === 'unknown' && numbering !== undefined);
  const standstill = isOpen ? decideStandstill({ ...sight, ...(await readMissing(queries, { ...nextOf(sight), stream })) }) : found;
  return {
    consumer,
    stream,
    numbering,
    position: cursor && positionOf(cursor),
    standstill,
    remedies: remediesOf(standstill, queries.nowMs()),
    squares: squaresOf(sight, waiting, standstill.kind === 'running'),
    parked,
    ...queries.summary(),
  };
}

const positionOf = ({ record, writtenAtMs, version }: Stored<Cursor>): Position => {
  const { last, start, epoch, round, attempts, prevEpoch, prevLast } = record;
  return { last, start, epoch, round, attempts, prevEpoch, prevLast, writtenAtMs, version };
};

/** The outbox entry of a sequence number, and its delayed message if that still waits. */
async function readMissing(queries: Queries, { stream, epoch, seq }: Omit<Place, 'consumer'>): Promise<Pick<Sight, 'entry' | 'delay'>> {
  const entry = await queries.entryAt({ stream, epoch, seq });
  const delays = entry?.state === 'published' ? await queries.delaysOfKey(entry.key, mostOfKey) : [];
  const delay = delays
    .filter(isWaiting)
    .find(({ seqRef }) => seqRef?.stream === stream && seqRef.epoch === epoch && seqRef.sequence === seq);
  return { entry, delay };
}

function squaresOf(sight: Sight, waiting: readonly ParkedRow[], isRunning: boolean): readonly Square[] {
  const { numbering, cursor } = sight;
  const next = nextOf(sight);
  const parked = new Map(waiting.filter(({ epoch }) => epoch === next.epoch).map((row) => [row.seq, row]));
  const highest = Math.max(next.seq - 1, ...parked.keys(), numbering?.epoch === next.epoch ? numbering.next - 1 : 0);
  const squares: Square[] = [];
  for (let seq = Math.max(next.seq - 1 - before, 1); seq <= Math.min(next.seq - 1 + behind, highest); seq++) {
    const row = parked.get(seq);
    if (seq < next.seq) {
      const isDone = cursor && seq >= cursor.record.start && !cursor.record.skipped.includes(seq);
      squares.push({ seq, state: isDone ? 'done' : 'skipped' });
    } else if (isRunning && seq === next.seq) squares.push({ seq, state: 'running' });
    else if (row) {
      const { reason, parkedAtMs, key, messageId, body } = row;
      squares.push({ seq, state: 'parked', reason, parkedAtMs, key, messageId, body });
    } else squares.push({ seq, state: 'missing' });
  }
  return squares;
}
