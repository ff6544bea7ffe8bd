import type { Stored } from '../../core/ports.ts';
import type { Cursor } from '../cursor.ts';
import { hasWait, streamLeaseRemainingMs } from '../decide.ts';
import type { StreamPosition } from '../store.ts';

// A parked backlog brings an idle worker no delivery, and a sweep comes only once a minute. So a
// worker that may be needed searches for streams that wait for another worker's slots or
// connections. No rule here affects the order: a stream runs only after its claim.

export const searchEveryMs = 3_000;
/** The interval for a worker that runs a stream, and has room for more. */
const busySearchEveryMs = 15_000;
/** A worker searches for this long after its start, and after it has last shared a backlog. */
const searchForMs = 60_000;
/** The shorter bursts of ordinary traffic start no search. */
export const leastSharedBacklog = 10;
/** A search ends after this many streams that it cannot run. The next search continues after them. */
export const mostMisses = 32;

/**
 * - `waiting`: the parked message could run now, and has never failed.
 * - `running`: another run holds the stream.
 * - `stopped`: the stream waits for something else, which sweeps and timers handle.
 */
export type BacklogState = 'waiting' | 'running' | 'stopped';

/** @param lowest the stream's lowest parked message */
export function backlogStateOf(
  cursor: Stored<Cursor> | undefined,
  lowest: StreamPosition,
): BacklogState {
  if (streamLeaseRemainingMs(cursor) > 0) return 'running';
  if (cursor?.record.epoch !== lowest.epoch || cursor.record.last + 1 !== lowest.seq)
    return 'stopped';
  const { attempts, runId, blocked } = cursor.record;
  return attempts > 0 || runId !== '' || blocked || hasWait(cursor.record) ? 'stopped' : 'waiting';
}

/** What a worker knows before a search. */
export interface SearchFacts {
  readonly sinceStartMs: number;
  /** Since the worker last parked or ran a backlog while other workers existed. */
  readonly sinceSharedMs: number;
  /** Since the last search, or else since the start. */
  readonly sinceSearchMs: number;
  /** The best state that the last search has found. */
  readonly found: BacklogState;
  readonly runsStream: boolean;
  /** Whether the worker could start a further stream now. */
  readonly hasRoom: boolean;
}

/** `end`: the worker does not search again until it shares a backlog. */
export function decideSearch(facts: SearchFacts): 'now' | 'later' | 'end' {
  const { sinceStartMs, sinceSharedMs, found } = facts;
  // Protection: a new worker searches for waiting streams.
  const isNew = sinceStartMs < searchForMs;
  const isBacklogOver = found === 'stopped' && facts.sinceSearchMs < sinceSharedMs;
  // Protection: a worker that has shared a backlog searches for waiting streams.
  const mayBeNeeded = sinceSharedMs < searchForMs && !isBacklogOver;
  if (!isNew && !mayBeNeeded) return 'end';
  if (!facts.hasRoom) return 'later';
  if (found === 'waiting') return 'now';
  // Parking a message shows whether its stream waits, and searches must add few reads to a backlog.
  const isDue = !facts.runsStream || facts.sinceSearchMs >= busySearchEveryMs;
  return isDue && sinceSharedMs >= searchEveryMs ? 'now' : 'later';
}
