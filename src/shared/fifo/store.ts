import type { Message } from '../core/message.ts';
import type { RecordStore, Stored, Version } from '../core/ports.ts';
import type { DedupRecord } from '../dedup/decide.ts';
import type { Cursor } from './cursor.ts';

/** A number of one consumer's stream. */
export type Place = { readonly consumer: string; readonly stream: string; readonly epoch: number; readonly seq: number };

export type ParkReason = 'early' | 'busy' | 'blocked' | 'epoch' | 'start';

/** A message that waits for its turn, acked (**wire**). */
export type Parked = Place & {
  /** Format. */
  readonly v?: 1;
  readonly reason: ParkReason;
  readonly parkedAtMs: number;
  /** When a sweep looks whether it was forgotten. */
  readonly dueAtMs: number;
  readonly message: Message;
};

export type Seen = {
  readonly cursor: Stored<Cursor> | undefined;
  readonly parked: Message | undefined;
  readonly parkedVersion?: Version | undefined;
};

/** Cursors, and beside them the messages that wait for their turn. */
export interface FifoStore extends RecordStore<Cursor> {
  /**
   * Stores a message until its turn; one that is there stays as it is.
   * @returns what was there
   * @throws MESSAGE_TOO_LARGE, STORE_UNAVAILABLE
   */
  park(parked: Parked): Promise<Message | undefined>;
  /** Removes a message whose number is done; one that is not there is fine. With `seen` only if nobody has written or parked it since. */
  unpark(place: Place, seen?: Version): Promise<void>;
  /** One snapshot: the cursor, and what is parked at the place, with its version for `unpark`. */
  look(cursorKey: string, place: Place): Promise<Seen>;
  /** What is parked from a place on, without a gap, in order of number; of one epoch, at most `limit`. */
  ahead(place: Place, limit: number): Promise<readonly Message[]>;
  /** The store of cursors; each `put` also applies these changes to the parked messages, in the same commit. */
  beside(change: { readonly unpark: readonly Place[]; readonly park?: Parked }): RecordStore<Cursor>;
  /**
   * The streams that a sweep is to look at, after the one given, each by its lowest parked message where that is due: however many a stream has, it
   * hides no other and costs no more reads. Where none is given, all, from whichever on: sweeps that are cut off and remember nothing so reach each.
   */
  due(consumer: string, nowMs: number, after?: string): AsyncIterable<Place & Pick<Parked, 'dueAtMs' | 'v'>>;
  /** The lowest parked number of a stream. */
  lowest(consumer: string, stream: string): Promise<(Place & Pick<Parked, 'parkedAtMs'>) | undefined>;
  /** Looked at: due again later. */
  postpone(place: Place, dueAtMs: number): Promise<void>;
  /** How many messages of a stream are parked. */
  waiting(consumer: string, stream: string): Promise<number>;
  /** The streams of a consumer that stand still, or go to a lane. */
  blockedStreams(consumer: string): Promise<readonly { readonly stream: string; readonly cursor: Stored<Cursor> }[]>;
}

/** @param sweepAfterMs from now, when a sweep looks whether it was forgotten */
export const parkedFor = (place: Place, message: Message, reason: ParkReason, nowMs: number, sweepAfterMs: number): Parked => ({
  ...place,
  v: 1,
  message,
  reason,
  parkedAtMs: nowMs,
  dueAtMs: nowMs + sweepAfterMs,
});

/** What a transaction leaves: where the cursor goes, and what leaves the park or comes to it. */
export type CursorWrite = {
  readonly cursor: Cursor;
  /** The version that the cursor still has to have. */
  readonly expected: Version;
  readonly unpark: readonly Place[];
  readonly park?: Parked;
};

/**
 * One transaction in which the handlers of several numbers read and write, one step each. What a step writes is kept until the end of
 * all, so the next one may still read.
 */
export type Steps<Transaction> = {
  /** For the next number's handler; nothing of it is written unless the step is kept. */
  begin(): Step<Transaction>;
};

export type Step<Transaction> = {
  readonly transaction: Transaction;
  /** The dedup record of a message, read in the transaction. Later steps are likely to ask for `following`, which may be read with it. */
  marker(documentId: string, following?: () => readonly string[]): Promise<Stored<DedupRecord> | undefined>;
  mark(documentId: string, record: DedupRecord, keepMs: number): void;
  /** It has read what an earlier step is to write, or a read was broken off: it went by what is not so, and belongs into the next transaction. */
  isStale(): boolean;
  keep(): void;
};

/** Cursors and the user's own documents in one transaction. */
export interface FifoTransactions<Transaction> {
  /**
   * One try of one transaction: does the work, writes what the kept steps wrote and then the cursor, and commits. The cursor is not read in it: a process that dies would leave it locked for a minute.
   * @returns `contended` when another transaction won, or a read was broken off: nothing was written
   * @throws STORE_UNAVAILABLE, and then the commit may have been applied; or the error of the work, or of a write that was refused
   */
  transact(cursorKey: string, work: (steps: Steps<Transaction>) => Promise<CursorWrite>): Promise<'committed' | 'contended'>;
}
