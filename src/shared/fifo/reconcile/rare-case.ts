import type { Stored } from '../../core/ports.ts';
import type { Arrival } from '../arrival.ts';
import type { Cursor } from '../cursor.ts';
import type { StreamWait } from '../decide.ts';
import type { FifoLayer } from '../options.ts';
import type { Positioned } from '../stream-item.ts';
import type { Move, TurnDecision } from './decide.ts';

/** A message that asks for its turn, and the cursor as it was last read. */
export type TurnRequest = Positioned & {
  readonly arrival: Arrival;
  readonly current: Stored<Cursor> | undefined;
  /** For how long a sweep has found the message waiting. */
  readonly waitingMs: number | undefined;
  /** Previews the second stage, because some cases concern only an early or a runnable message. */
  decide(): TurnDecision;
};

/** A wait, with what was found out on the way. */
export type TurnWait = StreamWait & {
  /** Whether a run holds the stream of an early message. */
  readonly isHeld?: boolean;
  /** The cursor was just moved or unblocked, perhaps up to a parked message. */
  readonly hasMovedCursor?: boolean;
  /** The missing sequence number may be skipped later. */
  readonly isUndecided?: boolean;
  /** With `renamed`: the name under which earlier messages are parked. */
  readonly formerName?: string;
};

/** Nothing means that the case does not apply. After `moved`, the cursor is read again too. */
export type Reconciled = 'reread' | 'moved' | TurnWait | Move | undefined;

export type RareCase = (layer: FifoLayer, request: TurnRequest) => Promise<Reconciled>;
