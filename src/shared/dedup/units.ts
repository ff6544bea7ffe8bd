import type { DeliveryContext } from '../core/delivery.ts';
import type { Message } from '../core/message.ts';
import { getWithRetries } from '../core/records.ts';
import { notStarted } from '../execution/decide.ts';
import type { Hold, Outcome, Phase } from '../execution/job.ts';
import { firstClaimOf } from './decide.ts';
import { isFirstPull, mayGoUncounted, unitFenceOf } from './decide-units.ts';
import { isNumberedOnce } from './identity.ts';
import type { KeyDelivery } from './key-delivery.ts';
import type { KeySteps } from './key-layer-parts.ts';
import type { KeyJob, UnitPlace } from './strategy.ts';
import type { OwnLease } from './worker-lease.ts';

// A unit is a handler's transaction that records its messages as done when it begins. The uncommitted
// rows are the only claim, so a message has no lease and no write of its own (protocol 9.5). A unit
// has one try. Whatever it does not commit continues under a claim.

/** A duplicate costs a transaction, so keys are read first for this long after each duplicate. */
const readFirstMs = 10_000;

/** The phase says whether the job waits for a suspect that runs in isolation. */
const holdsWithoutLease = (phase: Phase | undefined): readonly Hold[] => [
  {
    lease: { isLost: () => false, regain: async () => true, lockRow: async () => undefined },
    phase,
    recordsStart: false,
    isLastAttempt: false,
    crashes: 0,
    recordStart: async () => true,
    changePhase: async () => {},
  },
];
const [startedHolds, queuedHolds] = [holdsWithoutLease(undefined), holdsWithoutLease('queued')];

export type Units = ReturnType<typeof createUnits>;

/** Runs new messages in units, while the worker's lease covers them. */
export function createUnits({ executor, strategy, records }: KeySteps, lease: OwnLease) {
  const { clock } = records.system;
  let readsUntilMs = 0;

  function jobOf(delivery: KeyDelivery, place: UnitPlace | undefined): KeyJob {
    const { message, context, claim, documentId } = delivery;
    const record = firstClaimOf(claim);
    return {
      message,
      key: claim.key,
      // A copy would be costly, and a later claim sets its own key and fence.
      context: Object.assign(context, { idempotencyKey: claim.key }),
      holds: claim.execution?.phase ? queuedHolds : startedHolds,
      documentId,
      lease: undefined,
      turn: undefined,
      unit: {
        claim: record,
        place,
        isUnrecorded: !!place && !executor.isBatched && isNumberedOnce(message, claim.key),
        fence: () => unitFenceOf(record.rev, claim, clock.nowMs(), place?.cursorRev),
      },
      isAborted: () => context.signal.aborted,
      resultOf: () => null,
    };
  }

  return {
    /** @param context absent if the delivery is known to be a pull */
    covers: (message: Message, context?: DeliveryContext): boolean =>
      // Without a claim, only the clock would make a fence grow after a crash.
      lease.covers(message) && isFirstPull(message, context) && !executor.readsFence(),
    /** Called for a message that has committed under a claim. */
    countCommit(): void {
      if (!executor.readsFence()) lease.countCommit();
    },
    /**
     * Never rejects. It sets `delivery.seen` if it finds a record of the key.
     * @returns `done` only if the unit has committed; otherwise see `afterUnit`
     */
    async run(delivery: KeyDelivery, place?: UnitPlace): Promise<Outcome> {
      if (!mayGoUncounted(delivery.claim)) return notStarted;
      lease.beginRun();
      try {
        if (clock.monotonicMs() < readsUntilMs)
          delivery.seen = await getWithRetries(records, delivery.documentId).finally(
            strategy.onClaim?.(),
          );
        const outcome = delivery.seen ? notStarted : await strategy.run(jobOf(delivery, place));
        if (delivery.seen || outcome.isMissed) readsUntilMs = clock.monotonicMs() + readFirstMs;
        if (outcome.kind !== 'done') return outcome;
        // A verdict of the validation needs a dedup record too.
        if (!outcome.job) return notStarted;
        executor.report(outcome, 'ack');
        lease.countCommit();
        return outcome;
      } catch {
        // The claim meets the same outage, or finds the record of a commit whose response was lost.
        return notStarted;
      } finally {
        lease.endRun();
      }
    },
  };
}
