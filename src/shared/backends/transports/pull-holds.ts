import { nackUntilStoreReturns, otherLeaseOf, type Verdict } from '../../core/delivery.ts';
import type { Message } from '../../core/message.ts';
import type { System } from '../../core/ports.ts';
import { jittered } from '../../core/time.ts';
import { isStoredDuring, leaseCheckInMs } from '../../execution/decide-lease-wait.ts';
import { chargedWaitMs } from '../../execution/decide-slots.ts';
import type { PulledDelivery } from './pull-client.ts';
import type { Held } from './pull-held.ts';
import { noLimit } from './pull-queue.ts';

interface LeaseWait {
  readonly sinceMs: number;
  /** For how long the delivery may then wait for a slot. */
  limitMs: number;
}

interface HoldParts {
  readonly system: System;
  /** Whether a delivery may wait for the lease of another run, or for the database. */
  readonly waitsInMemory: boolean;
  readonly held: Held;
  mayStore(message: Message): boolean;
  nack(delivery: PulledDelivery): void;
  /** @param limitMs see `add` in `pull-queue.ts` */
  runAgain(delivery: PulledDelivery, limitMs: number): void;
  onEnd(): void;
}

/**
 * A nacked message is redelivered immediately, so a message in progress elsewhere is held briefly
 * before the nack.
 */
const longestNackDelayMs = 1_000;
/** In an outage, each run can occupy a slot until the database's timeout. */
const outageCheckMs = 30_000;

/** The deliveries that a pull keeps for a while after a nack verdict. They use no concurrency slot. */
export function createPullHolds(parts: HoldParts) {
  const { system, waitsInMemory, held } = parts;
  const { clock } = system;
  const holds = new Set<() => void>();
  const leaseWaits = new WeakMap<PulledDelivery, LeaseWait>();

  const hold = (forMs: number, then: () => void) => {
    const end = () => {
      holds.delete(end);
      cancel();
      then();
      parts.onEnd();
    };
    const cancel = clock.after(forMs, end);
    holds.add(end);
  };

  const runAgainAfter = (delivery: PulledDelivery, waitMs: number, limitMs: number): true => {
    held.setAside(delivery, 'waiting');
    hold(waitMs, () => parts.runAgain(delivery, limitMs));
    return true;
  };

  /** @returns false if the delivery must be nacked */
  const keep = (delivery: PulledDelivery, verdict: Verdict): boolean => {
    if (!waitsInMemory || !delivery.isExtended) return false;
    if (verdict === nackUntilStoreReturns)
      return runAgainAfter(delivery, jittered(system, outageCheckMs), noLimit);
    const lease = otherLeaseOf(verdict);
    const { message } = delivery;
    // Under a dead-letter policy, a nack also charges the later messages of an ordering key, and
    // repeated nacks lose a message that cannot be stored.
    const mustStay =
      message.deliveryAttempt !== undefined &&
      (message.orderingKey !== '' || !parts.mayStore(message));
    if (!lease || !(mustStay || held.hasRoom(delivery))) return false;
    const wait = leaseWaits.get(delivery) ?? {
      sinceMs: clock.monotonicMs(),
      limitMs: chargedWaitMs,
    };
    // The consumer would have stored the message if it could.
    if (isStoredDuring(lease)) wait.limitMs = noLimit;
    leaseWaits.set(delivery, wait);
    const waitMs = leaseCheckInMs(lease, clock.monotonicMs() - wait.sinceMs);
    return waitMs !== undefined && runAgainAfter(delivery, waitMs, wait.limitMs);
  };

  return {
    /** Nacks a delivery, now or after a delay, or lets it run again once a lease or outage may have ended. */
    add(delivery: PulledDelivery, verdict: Extract<Verdict, { kind: 'nack' }>) {
      // Protection: a delivery that meets a lease waits in memory.
      const isKept = keep(delivery, verdict);
      if (isKept) return;
      const { retryAfterMs = 0 } = verdict;
      if (retryAfterMs <= 0) return parts.nack(delivery);
      const delayMs = jittered(system, Math.min(retryAfterMs, longestNackDelayMs));
      held.setAside(delivery, 'briefly');
      hold(delayMs, () => parts.nack(delivery));
    },
    /** Ends every hold now. */
    release(): void {
      for (const end of holds) end();
    },
  };
}
