import type { Failure } from '../../shared/core/errors.ts';
import type { Stored } from '../../shared/core/ports.ts';
import type { Cursor } from '../../shared/fifo/cursor.ts';
import { heldMs, isUnderWay } from '../../shared/fifo/decide.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import type { Parked } from '../../shared/fifo/store.ts';
import type { Entry } from '../../shared/outbox/decide.ts';
import type { DelayRow, RunningRow } from '../../shared/store/inspection.ts';

/** What an operator may do about a stream that stands still, by the names of `FifoCommands`; `relay`: one pass of a relay; `reschedule`: due now. */
export type Remedy = 'resume' | 'skip' | 'reset' | 'relay' | 'reschedule';

/** Why the number behind the last one that is done does not run, or that nothing is wrong. `seq` is that number. */
export type Standstill =
  /** The consumer has seen no message of this stream. */
  | { readonly kind: 'unknown' }
  /** Every number that was given is done. */
  | { readonly kind: 'idle' }
  | { readonly kind: 'running'; readonly seq: number; readonly sinceMs: number; readonly attempt: number; readonly leaseEndsAtMs: number }
  /** It failed as often as it may. */
  | {
      readonly kind: 'failed';
      readonly seq: number;
      readonly attempts: number;
      readonly sinceMs: number;
      readonly failure: Failure | undefined;
    }
  /** It failed, or its process died, and its message is on its way again. */
  | { readonly kind: 'retrying'; readonly seq: number; readonly attempts: number; readonly sinceMs: number }
  /** The stream goes to a lane, from this number on. */
  | {
      readonly kind: 'diverted';
      readonly seq: number;
      readonly lane: string;
      readonly sinceMs: number;
      readonly failure: Failure | undefined;
    }
  /** The publisher's counter was made anew. */
  | { readonly kind: 'newEpoch'; readonly seq: number; readonly epoch: number | undefined; readonly sinceMs: number }
  /** Written down and not published; a relay may from `dueAtMs` on, and relays have tried `attempts` times. */
  | { readonly kind: 'unpublished'; readonly seq: number; readonly dueAtMs: number; readonly attempts: number }
  /** `delayId`: where the ledger knows it. */
  | { readonly kind: 'delayed'; readonly seq: number; readonly dueAtMs: number; readonly delayId: string | undefined }
  /** Published, and it has not come. `keepsBody`: a sweep publishes it again. */
  | {
      readonly kind: 'published';
      readonly seq: number;
      readonly messageId: string | undefined;
      readonly sinceMs: number;
      readonly keepsBody: boolean;
    }
  /** `refused`: by its topic. `unwritten`: no entry tells of it, so its publisher died before it published; or it is about to, in direct mode. */
  | { readonly kind: 'lost'; readonly seq: number; readonly why: 'refused' | 'unwritten'; readonly sinceMs: number }
  /** It is parked, and nobody runs it. A sweep looks at it from `dueAtMs` on; `isSwept`: none is late. */
  | { readonly kind: 'parked'; readonly seq: number; readonly dueAtMs: number; readonly isSwept: boolean };

/** What is stored about the next number of a consumer in a stream. */
export type Sight = {
  readonly cursor: Stored<Cursor> | undefined;
  /** The publisher's counter. */
  readonly numbering: { readonly next: number; readonly epoch: number } | undefined;
  /** The lowest parked message from that number on. */
  readonly lowest: Pick<Parked, 'epoch' | 'seq' | 'reason' | 'parkedAtMs' | 'dueAtMs'> | undefined;
  readonly entry: (Pick<Entry, 'state' | 'attempts' | 'messageId' | 'keepBody' | 'dueAtMs'> & SeenEntry) | undefined;
  /** The message in the ledger of delays, while it waits there. */
  readonly delay: { readonly id: string; readonly dueAtMs: number } | undefined;
  /** By the store's clock. */
  readonly nowMs: number;
};

type SeenEntry = { readonly nextAttemptAtMs?: number | undefined; readonly writtenAtMs: number };

/** A sweep looks every minute, so one that is late by this is none. */
export const sweepLateMs = 120_000;
/** How long a message may be parked or past its due time, or a lease expired, before a page reports it. */
export const graceMs = 60_000;

/** Whether a delayed message has yet to be published. */
export const isWaiting = ({ state }: DelayRow): boolean => state === 'pending' || state === 'releasing';

/** A run that does not end. */
export type HungRow = Pick<RunningRow['record'], 'consumer' | 'key' | 'stream' | 'attempts'> & {
  /** When its message was first seen. */
  readonly sinceMs: number;
  /** When its lease expired: its process died, and its message has not been redelivered. `undefined` while a process works on it. */
  readonly leftAtMs: number | undefined;
};

const longRunMs = 10 * 60_000;

/** A run is hung after 10 minutes, or a minute after its process died. */
export function decideHung({ record, writtenAtMs, nowMs }: RunningRow): HungRow | undefined {
  const { consumer, key, stream, attempts, leaseMs, firstSeenAtMs: sinceMs } = record;
  const leaseEndsAtMs = writtenAtMs + leaseMs;
  if (nowMs - leaseEndsAtMs < graceMs && nowMs - sinceMs < longRunMs) return undefined;
  return { consumer, key, stream, attempts, sinceMs, leftAtMs: leaseEndsAtMs <= nowMs ? leaseEndsAtMs : undefined };
}

/** The number that a consumer handles next, and of which epoch. One that starts with what it sees first has no position until it has waited for more. */
export function nextOf({ cursor, numbering, lowest }: Pick<Sight, 'cursor' | 'numbering' | 'lowest'>): Pick<Parked, 'epoch' | 'seq'> {
  if (cursor) return { epoch: cursor.record.epoch, seq: cursor.record.last + 1 };
  return lowest?.reason === 'start' ? lowest : { epoch: lowest?.epoch ?? numbering?.epoch ?? 0, seq: 1 };
}

/** Decides why a stream stands still. Who holds the stream comes first, then who stopped it, then what is known of the number that has not come. */
export function decideStandstill(sight: Sight): Standstill {
  const { cursor, numbering, lowest, entry, nowMs } = sight;
  const { epoch, seq } = nextOf(sight);
  const isParked = lowest?.epoch === epoch && lowest.seq === seq;
  if (cursor) {
    const { blocked, attempts, tried } = cursor.record;
    const triedSinceMs = tried?.seq === seq ? tried.sinceMs : cursor.writtenAtMs;
    const leftMs = heldMs(cursor);
    if (leftMs > 0) return { kind: 'running', seq, sinceMs: triedSinceMs, attempt: attempts + 1, leaseEndsAtMs: cursor.nowMs + leftMs };
    if (blocked) {
      const { sinceMs, lane, failure } = blocked;
      if (lane !== undefined) return { kind: 'diverted', seq: blocked.seq, lane, sinceMs, failure };
      if (blocked.reason === 'attempts') return { kind: 'failed', seq, attempts, sinceMs, failure };
    }
    if (blocked && !isParked) return { kind: 'newEpoch', seq: blocked.seq, epoch: blocked.epoch, sinceMs: blocked.sinceMs };
    if (!isParked && isUnderWay(cursor.record, nowMs - cursor.writtenAtMs))
      return { kind: 'retrying', seq, attempts, sinceMs: triedSinceMs };
  }
  if (isParked) return { kind: 'parked', seq, dueAtMs: lowest.dueAtMs, isSwept: nowMs - lowest.dueAtMs < sweepLateMs };
  const isGiven = lowest !== undefined || (numbering?.epoch === epoch && numbering.next > seq);
  if (cursor && !isGiven) return { kind: 'idle' };
  const missing = entry && decideMissing(seq, entry, sight.delay, nowMs);
  if (missing) return missing;
  // Another consumer's stream has numbers too.
  if (!cursor && !lowest) return { kind: 'unknown' };
  if (entry)
    return {
      kind: 'published',
      seq,
      messageId: entry.messageId ?? undefined,
      sinceMs: entry.writtenAtMs,
      keepsBody: entry.keepBody === true,
    };
  return { kind: 'lost', seq, why: 'unwritten', sinceMs: Math.max(cursor?.writtenAtMs ?? 0, lowest?.parkedAtMs ?? 0) };
}

/** Why a number did not go out yet, or never will; `undefined` where it was published. */
function decideMissing(seq: number, entry: NonNullable<Sight['entry']>, delay: Sight['delay'], nowMs: number): Standstill | undefined {
  const { state, attempts, nextAttemptAtMs = nowMs, writtenAtMs, dueAtMs = 0 } = entry;
  if (state === 'pending') return { kind: 'unpublished', seq, dueAtMs: nextAttemptAtMs, attempts };
  if (state === 'dead') return { kind: 'lost', seq, why: 'refused', sinceMs: writtenAtMs };
  if (delay || dueAtMs > nowMs) return { kind: 'delayed', seq, dueAtMs: delay?.dueAtMs ?? dueAtMs, delayId: delay?.id };
  return undefined;
}

/** The main button of a page, and those beside it; none where there is nothing to do but wait. */
export type Remedies = { readonly main: Remedy | undefined; readonly beside: readonly Remedy[] };

/** A number that was published may be on its way behind a backlog: it is missing as late as for the sweep. */
const publishedLateMs = fifoOptions.gapTimeoutMs.default;
/** A publisher in direct mode writes nothing down, and publishes a moment after it has numbered. */
const unwrittenLateMs = 5_000;

/** @param nowMs by the store's clock */
export function remediesOf(standstill: Standstill, nowMs: number): Remedies {
  const only = (main?: Remedy): Remedies => ({ main, beside: [] });
  switch (standstill.kind) {
    case 'failed':
      return { main: 'resume', beside: ['skip'] };
    case 'diverted':
    case 'parked':
      return only('resume');
    case 'newEpoch':
      return only('reset');
    case 'unpublished':
      return only(standstill.dueAtMs <= nowMs ? 'relay' : undefined);
    case 'delayed':
      return only(standstill.delayId === undefined ? undefined : 'reschedule');
    case 'published': {
      const isLate = nowMs - standstill.sinceMs >= publishedLateMs;
      return isLate && !standstill.keepsBody ? only('skip') : { main: undefined, beside: ['skip'] };
    }
    case 'lost':
      return only(standstill.why === 'refused' || nowMs - standstill.sinceMs >= unwrittenLateMs ? 'skip' : undefined);
    default:
      return only();
  }
}
