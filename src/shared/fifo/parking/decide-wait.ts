import { nack, nackRunningDuplicate, nackWithWait, type Verdict } from '../../core/delivery.ts';
import type { Message } from '../../core/message.ts';
import { waitFor } from '../../core/wait.ts';
import { isStoredDuring } from '../../execution/decide-lease-wait.ts';
import type { StreamWait } from '../decide.ts';
import type { ParkReason } from '../store.ts';

// Where a message waits, by the reason for its wait. A message is nacked only if it is not parked:
// because of this table, its size, or the option `early: 'nack'`.
//
// | Reason                           | Waits in memory first     | Is then parked and acked   |
// |----------------------------------|---------------------------|----------------------------|
// | `early`, `busy`                  | for `holdMs`              | yes                        |
// | `copyOfGuard`                    | while its original runs   | no, but it may be stored   |
// | `backOff`                        | no                        | unless the wait is short   |
// | `noConnection`                   | no                        | with its stream's timer    |
// | `retry`, `blocked`, rare cases   | no                        | yes                        |

/**
 * A short back-off is spent in redeliveries. For a longer back-off the message is parked, and a
 * sweep runs it.
 */
export const isShortBackOff = (retryAfterMs: number): boolean => retryAfterMs <= 10_000;

/**
 * The retry delay for a nacked early message. It grows with the distance from the head, up to one
 * second.
 */
export const earlyRetryMs = (delta: number): number => Math.min(100 * (delta - 1), 1_000);

/**
 * @param holdMs what remains of the delivery's time in memory
 * @param mayOutlastHold a duplicate of a run's guard then waits as long as the run may take. If
 * nacked, it would be redelivered at once, and use up the delivery attempts of the only copy that
 * survives a crash
 */
export function memoryWaitMs(
  { reason, retryAfterMs }: StreamWait,
  holdMs: number,
  mayOutlastHold: boolean,
): number {
  if (reason === 'copyOfGuard') return mayOutlastHold ? Math.max(holdMs, retryAfterMs) : holdMs;
  return reason === 'early' || reason === 'busy' ? holdMs : 0;
}

/** Whether a duplicate of a run's guard leaves memory, so that its subscription stores it as a retry. */
export const isStoredAsRetry = ({ reason, retryAfterMs, leaseMs = 0 }: StreamWait): boolean =>
  reason === 'copyOfGuard' && isStoredDuring({ leaseMs, leftMs: retryAfterMs });

/** @returns `undefined` if the message is not parked */
export function parkReasonOf(
  { reason, retryAfterMs }: StreamWait,
  { deliveryAttempt }: Message,
): ParkReason | undefined {
  switch (reason) {
    case 'copyOfGuard':
    // `fifo/delivery.ts` parks the nacked message, as it does for a worker that stops.
    case 'noConnection':
      return undefined;
    case 'backOff':
      // Under a dead-letter policy each nack would use up a delivery attempt.
      return deliveryAttempt === undefined && isShortBackOff(retryAfterMs) ? undefined : 'busy';
    case 'retry':
      return 'busy';
    case 'renamed':
      return 'epoch';
    default:
      return reason;
  }
}

/** The verdict on a message that must wait and is not parked. */
export function nackOf({ reason, retryAfterMs, delta, leaseMs }: StreamWait): Verdict {
  switch (reason) {
    case 'early':
      return nack(reason, earlyRetryMs(delta));
    case 'copyOfGuard':
      return nackRunningDuplicate(retryAfterMs, leaseMs);
    case 'busy':
    case 'backOff':
      return nack('inProgress', retryAfterMs);
    case 'noConnection':
      return nack('inProgress');
    case 'retry':
      return nackWithWait(waitFor(retryAfterMs));
    default:
      return nack('blocked', 1_000);
  }
}
