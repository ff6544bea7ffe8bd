import { nackUntilStoreReturns, otherLeaseOf, type Verdict } from '../../core/delivery.ts';
import { sizeOf } from '../../core/message-limits.ts';
import type { System } from '../../core/ports.ts';
import { jittered } from '../../core/time.ts';
import { leaseCheckInMs } from '../../execution/decide-lease-wait.ts';
import type { PulledDelivery } from './pull-client.ts';

/** The deliveries that a pull keeps for a while after a nack verdict. They use no concurrency slot. */
export interface PullHolds {
  /** Nacks a delivery, now or after a delay, or lets it run again once a lease or outage may have ended. */
  add(delivery: PulledDelivery, verdict: Extract<Verdict, { kind: 'nack' }>): void;
  size(): number;
  /** Ends every hold now. */
  release(): void;
}

interface HoldParts {
  readonly system: System;
  /** Whether a delivery may wait for the lease of another run, or for the database. */
  readonly waitsInMemory: boolean;
  /** The client's limits for unacked deliveries. */
  readonly outstanding: { readonly messages: number; readonly bytes: number };
  nack(delivery: PulledDelivery): void;
  runAgain(delivery: PulledDelivery): void;
  onEnd(): void;
}

/**
 * A nacked message is redelivered immediately, so a message in progress elsewhere is held briefly
 * before the nack.
 */
const longestNackDelayMs = 1_000;
/** The fraction of the client's limits that may wait to run again, so that other messages can arrive. */
const share = 0.75;
/** In an outage, each run can occupy a slot until the database's timeout. */
const outageCheckMs = 30_000;

export function createPullHolds(parts: HoldParts): PullHolds {
  const { system, waitsInMemory, outstanding } = parts;
  const { clock } = system;
  const holds = new Set<() => void>();
  const waitsSinceMs = new WeakMap<PulledDelivery, number>();
  let bytes = 0;

  const hold = (delivery: PulledDelivery, forMs: number, then: HoldParts['nack']) => {
    const own = sizeOf(delivery.message);
    const end = () => {
      holds.delete(end);
      bytes -= own;
      cancel();
      then(delivery);
      parts.onEnd();
    };
    const cancel = clock.after(forMs, end);
    holds.add(end);
    bytes += own;
  };

  const checkInMs = (delivery: PulledDelivery, verdict: Verdict): number | undefined => {
    const hasRoom = holds.size < outstanding.messages * share && bytes < outstanding.bytes * share;
    if (!waitsInMemory || !hasRoom || !delivery.isExtended) return undefined;
    if (verdict === nackUntilStoreReturns) return jittered(system, outageCheckMs);
    const lease = otherLeaseOf(verdict);
    if (!lease) return undefined;
    const sinceMs = waitsSinceMs.get(delivery) ?? clock.monotonicMs();
    waitsSinceMs.set(delivery, sinceMs);
    return leaseCheckInMs(lease, clock.monotonicMs() - sinceMs);
  };

  return {
    add(delivery, verdict) {
      const { retryAfterMs = 0 } = verdict;
      // Protection: a delivery that meets a lease waits in memory.
      const waitMs = checkInMs(delivery, verdict);
      if (waitMs !== undefined) hold(delivery, waitMs, parts.runAgain);
      else if (retryAfterMs <= 0) parts.nack(delivery);
      else hold(delivery, jittered(system, Math.min(retryAfterMs, longestNackDelayMs)), parts.nack);
    },
    size: () => holds.size,
    release() {
      for (const end of holds) end();
    },
  };
}
