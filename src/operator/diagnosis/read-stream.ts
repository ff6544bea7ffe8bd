import type {
  ConsumerStream,
  CounterRow,
  ParkedRow,
} from '../../shared/backends/store/inspection.ts';
import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import type { Stored } from '../../shared/core/ports.ts';
import type { Cursor } from '../../shared/fifo/cursor.ts';
import { streamLeaseRemainingMs } from '../../shared/fifo/decide.ts';
import { diagnose, nextOf, passedBy, seesPublisher } from './decide.ts';
import { divertedOf } from './decide-diversion.ts';
import { type Head, readHead } from './read-head.ts';
import { readFurtherOrigins } from './read-origins.ts';
import { readStreamLetters } from './read-stream-letters.ts';
import { beginReading, type Reading } from './reading.ts';
import { maxCounted, type Sources } from './sources.ts';

/**
 * The state of one sequence number for a consumer. `skipped`: skipped, discarded, diverted, or
 * below the consumer's start. `missing`: assigned, but not delivered.
 */
export type SequenceState = { readonly seq: number } & (
  | { readonly state: 'done' | 'skipped' | 'dead' | 'running' | 'missing' }
  | ({ readonly state: 'parked' } & Pick<
      ParkedRow,
      'reason' | 'parkedAtMs' | 'key' | 'messageId' | 'body'
    >)
);

/** A consumer's position in a stream. */
export type ConsumerPosition = Readonly<ReturnType<typeof positionOf>>;

export type StreamReport = Awaited<ReturnType<typeof readStream>>;

const [before, behind] = [20, 50];

/**
 * Why a stream does not advance.
 * @throws MALFORMED_MESSAGE for an invalid name; RECORD_UNREADABLE; STORE_UNAVAILABLE
 */
export async function diagnoseStream(
  sources: Sources,
  consumer: string,
  stream: string,
): Promise<Diagnosis> {
  const reading = beginReading(sources);
  return reading.withNotChecked(diagnose(await readWithOrigins(reading, { consumer, stream })));
}

/**
 * A consumer's position in a stream, and why it does not advance: usually under 70 reads.
 * @throws MALFORMED_MESSAGE for an invalid name; RECORD_UNREADABLE for a cursor that a later
 * version wrote; STORE_UNAVAILABLE
 */
export async function readStream(sources: Sources, consumer: string, stream: string) {
  const reading = beginReading(sources);
  const [head, parked] = await Promise.all([
    readWithOrigins(reading, { consumer, stream }, behind),
    reading.queries.countParked({ consumer, stream }, maxCounted),
  ]);
  return {
    consumer,
    stream,
    /** The publisher's counter; `undefined` if it is not in this database. */
    numbering: numberingOf(head),
    /** `undefined` if the consumer has no cursor in the stream. */
    position: head.cursor && positionOf(head.cursor),
    diagnosis: reading.withNotChecked(diagnose(head)),
    /** The key of the next message, if known. */
    key: head.key,
    /** From `last` − 20 to `last` + 50, as far as there are sequence numbers. */
    squares: squaresOf(head),
    /** Includes the next message, if that is parked. */
    parked,
    ...reading.summary(),
  };
}

async function readWithOrigins(
  reading: Reading,
  owner: ConsumerStream,
  parkedLimit?: number,
): Promise<Head> {
  const [head, furtherOrigins] = await Promise.all([
    readHead(reading, owner, parkedLimit),
    readFurtherOrigins(reading.queries, owner),
  ]);
  const letters =
    head.cursor && (await readStreamLetters(reading, owner, head.cursor.record.round));
  const areLettersUnread = head.areLettersUnread || (head.cursor && !letters);
  return {
    ...head,
    letters,
    areLettersUnread,
    ...(furtherOrigins.length > 0 && { furtherOrigins }),
  };
}

/** The local counter, if it numbers the consumer's epoch or the newer one that waits. */
const numberingOf = (head: Head): CounterRow | undefined =>
  seesPublisher(head) || head.counter?.epoch === head.cursor?.record.blocked?.epoch
    ? head.counter
    : undefined;

/** A console button posts the cursor's `version` back, so that an outdated page changes nothing. */
export const positionOf = ({ record, writtenAtMs, version }: Stored<Cursor>) => {
  const { last, start, epoch, round, attempts, prevEpoch, prevLast } = record;
  return { last, start, epoch, round, attempts, prevEpoch, prevLast, writtenAtMs, version };
};

function parkedSquareOf({
  seq,
  reason,
  parkedAtMs,
  key,
  messageId,
  body,
}: ParkedRow): SequenceState {
  return { seq, state: 'parked', reason, parkedAtMs, key, messageId, body };
}

function passedStateOf({ cursor, letters }: Head, epoch: number, seq: number) {
  const isHere = (one: { readonly epoch: number; readonly seq: number }) =>
    one.epoch === epoch && one.seq === seq;
  if (letters?.open.some(isHere)) return 'dead';
  const diverted = cursor && divertedOf(cursor.record);
  if (letters?.discarded.some(isHere) || (diverted && seq >= diverted.from)) return 'skipped';
  return (cursor && passedBy(cursor.record, { epoch, sequence: seq })) ?? 'skipped';
}

function squaresOf(head: Head): readonly SequenceState[] {
  const { cursor, waiting } = head;
  // Messages that are set aside have no position, so no number before them is missing.
  if (head.aside && !cursor) return waiting.map(parkedSquareOf);
  const numbering = numberingOf(head);
  const next = nextOf(head);
  const parked = new Map(
    waiting.filter(({ epoch }) => epoch === next.epoch).map((row) => [row.seq, row]),
  );
  const highest = Math.max(
    next.seq - 1,
    ...parked.keys(),
    numbering?.epoch === next.epoch ? numbering.next - 1 : 0,
  );
  const squares: SequenceState[] = [];
  for (
    let seq = Math.max(next.seq - 1 - before, 1);
    seq <= Math.min(next.seq - 1 + behind, highest);
    seq++
  ) {
    const row = parked.get(seq);
    if (seq < next.seq) squares.push({ seq, state: passedStateOf(head, next.epoch, seq) });
    else if (streamLeaseRemainingMs(cursor) > 0 && seq === next.seq)
      squares.push({ seq, state: 'running' });
    else squares.push(row ? parkedSquareOf(row) : { seq, state: 'missing' });
  }
  return squares;
}
