import { textOf } from '../../core/errors.ts';
import { textWithGrant } from '../../core/grants.ts';
import type { Log, System } from '../../core/ports.ts';
import type { PulledSubscription } from '../../core/pubsub-client.ts';
import { jittered } from '../../core/time.ts';
import { isBetweenStreams } from '../google/pubsub-internals.ts';

/** Why a pull receives nothing. */
export type PullFault = {
  readonly state: 'gone' | 'refused' | 'disconnected';
  readonly reason: string;
};

const longestReopenMs = 10_000;
/**
 * A subscription that has just gone may be created again at once, as after an emulator's restart.
 */
const recreatedMs = 1_000;
/**
 * Pub/Sub does not confirm a stream. One that it has not ended after this time counts as accepted.
 */
export const acceptedMs = 2_000;
/** Pub/Sub ends streams routinely, and the client opens a new one after 100 ms. */
const reconnectMs = 1_000;

/**
 * By gRPC status: NOT_FOUND; PERMISSION_DENIED, FAILED_PRECONDITION (detached, or changed to push)
 * and UNAUTHENTICATED.
 */
const faultStates: Readonly<Record<number, PullFault['state']>> = {
  5: 'gone',
  7: 'refused',
  9: 'refused',
  16: 'refused',
};

/** Whether a stream has ended because of the subscription, and not routinely. */
export const isSubscriptionFault = (error: unknown): boolean => Object(error).code in faultStates;

/**
 * Reopens the client's streams after an error. The client treats some recoverable errors as fatal
 * (`docs/internals/facts.md` A.4), such as a permission that is granted a minute later, and would
 * otherwise never receive messages again.
 */
export function keepOpen(
  subscription: PulledSubscription,
  system: System,
  log: Log,
  onReopened = () => {},
) {
  const { clock } = system;
  let hasFailed = false;
  let failedAtMs = Number.NEGATIVE_INFINITY;
  let reopenMs = longestReopenMs;
  let cancel = () => {};
  /** The last error that closed the subscription, and until when it counts. */
  let closedBy: { readonly fault: PullFault; untilMs: number } | undefined;
  /** The last error after which the client itself tries again, once that has taken too long. */
  let interruptedBy: PullFault | undefined;
  let cancelCheck: (() => void) | undefined;

  const onError = (error: unknown) => {
    hasFailed = true;
    const nowMs = clock.monotonicMs();
    const fault = {
      state: faultStates[Object(error).code] ?? 'disconnected',
      reason: textWithGrant(error, 'pubsub.subscriber'),
    };
    closedBy = { fault, untilMs: Number.POSITIVE_INFINITY };
    reopenMs =
      fault.state === 'gone' && nowMs - failedAtMs > 2 * longestReopenMs
        ? recreatedMs
        : longestReopenMs;
    failedAtMs = nowMs;
    log.error(
      { subscription: subscription.name, reason: fault.reason },
      'subscription closed by an error',
    );
  };
  const onClose = () => {
    // A close without an error came from the caller, so the subscription is not reopened.
    if (!hasFailed) return;
    hasFailed = false;
    cancel = clock.after(jittered(system, reopenMs), () => {
      if (closedBy) closedBy.untilMs = clock.monotonicMs() + acceptedMs;
      subscription.open();
      onReopened();
    });
  };
  /** The client reports the end of a stream in this way alone. */
  const onDebug = (event: unknown) => {
    if (!isBetweenStreams(subscription)) return;
    cancelCheck ??= clock.after(reconnectMs, () => {
      cancelCheck = undefined;
      const reason = textOf(Object(event).error ?? 'the stream has ended');
      interruptedBy = isBetweenStreams(subscription)
        ? { state: 'disconnected', reason }
        : undefined;
    });
  };
  subscription.on('error', onError);
  subscription.on('close', onClose);
  subscription.on('debug', onDebug);
  return {
    /** To be called for each delivery, which proves that the pull works. */
    received(): void {
      closedBy = undefined;
      interruptedBy = undefined;
    },
    fault(): PullFault | undefined {
      if (closedBy && clock.monotonicMs() < closedBy.untilMs) return closedBy.fault;
      return isBetweenStreams(subscription) ? interruptedBy : undefined;
    },
    /** The error listener stays: an error without one would end the process. */
    stop(): void {
      cancel();
      cancelCheck?.();
      subscription.off('close', onClose);
      subscription.off('debug', onDebug);
    },
  };
}
