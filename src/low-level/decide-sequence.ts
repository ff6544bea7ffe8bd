import type { Stored } from '../shared/core/ports.ts';
import type { Arrival } from '../shared/fifo/arrival.ts';
import { type Cursor, cursorOf, type StartAt } from '../shared/fifo/cursor.ts';
import { decideTurn } from '../shared/fifo/reconcile/decide.ts';
import { claimedCursor, type LeaseRequest } from '../shared/fifo/run/decide-claim.ts';

// The deprecated export `decideSequence`, in terms of today's rules. The engine does not use it.

export type FifoDecision =
  | { readonly kind: 'process'; readonly write: Cursor; readonly isRewound?: true }
  | { readonly kind: 'old' }
  | {
      readonly kind: 'lost';
      readonly reason: 'skipped' | 'sequenceReused' | 'beforeStart' | 'oldEpoch';
      readonly detail: string;
    }
  | { readonly kind: 'early'; readonly delta: number }
  | WithDelay<'busy' | 'own' | 'backOff' | 'waiting'>
  | { readonly kind: 'blocked'; readonly retryAfterMs?: number }
  | { readonly kind: 'newEpoch'; readonly cursor: Cursor }
  | { readonly kind: 'otherOrigin' }
  | { readonly kind: 'aside' }
  | { readonly kind: 'unstarted' };

type WithDelay<Kind> = Kind extends string
  ? { readonly kind: Kind; readonly retryAfterMs: number }
  : never;

const releasedKinds: Record<string, string> = {
  copyOfGuard: 'own',
  retry: 'waiting',
  start: 'unstarted',
  origin: 'otherOrigin',
  restore: 'aside',
};

/**
 * Decides what to do with a message of a stream.
 * @throws RECORD_UNREADABLE
 */
export function decideSequence(
  current: Stored<Cursor> | undefined,
  arrival: Arrival,
  taking: LeaseRequest,
  startAt: StartAt,
): FifoDecision {
  const decision = decideTurn(current, arrival, taking, startAt);
  const { kind, reason } = decision;
  if (kind === 'process')
    return {
      kind,
      write: claimedCursor(decision.cursor, arrival, taking),
      ...(decision.isRewound && { isRewound: true }),
    };
  if (kind === 'ack')
    return { ...decision.letter, kind: decision.letter ? 'lost' : 'old' } as FifoDecision;
  if (reason === 'early') return { kind: reason, delta: decision.delta };
  if (reason === 'epoch') return { kind: 'newEpoch', cursor: cursorOf({ ...current?.record }) };
  const retryAfterMs = kind === 'wait' && decision.retryAfterMs;
  return {
    kind: releasedKinds[reason] ?? reason,
    ...(retryAfterMs && { retryAfterMs }),
  } as FifoDecision;
}
