import { churnMap } from '../core/churn-map.ts';
import type { Time } from '../core/time.ts';
import type { Consumer } from './delivery.ts';
import type { Item, Lease } from './items.ts';

type Due = { readonly leases: Set<Lease>; readonly cancel: () => void };

/**
 * Tracks outstanding deliveries and their ack deadlines. Deliveries with the same deadline share a
 * timer, because a batch is delivered within one ms and its deadlines are rarely reached.
 */
export function createLeases(time: Time, expired: (lease: Lease) => void) {
  const byAckId = churnMap<string, Lease>();
  const leasesByDeadline = new Map<number, Due>();

  const expireLeasesAt = (untilMs: number) => {
    const due = leasesByDeadline.get(untilMs);
    leasesByDeadline.delete(untilMs);
    // Expiring a delivery may end other deliveries of its ordering key, so skip those.
    if (due) for (const lease of due.leases) if (byAckId.get(lease.ackId) === lease) expired(lease);
  };
  const schedule = (lease: Lease) => {
    const { untilMs } = lease;
    const due = leasesByDeadline.get(untilMs) ?? {
      leases: new Set(),
      cancel: time.at(untilMs, () => expireLeasesAt(untilMs)),
    };
    leasesByDeadline.set(untilMs, due);
    due.leases.add(lease);
  };
  const unschedule = (lease: Lease) => {
    const due = leasesByDeadline.get(lease.untilMs);
    due?.leases.delete(lease);
    if (due?.leases.size !== 0) return;
    due.cancel();
    leasesByDeadline.delete(lease.untilMs);
  };
  return {
    start(ackId: string, item: Item, consumer: Consumer): Lease {
      const lease = { ackId, item, consumer, untilMs: time.nowMs() + consumer.leaseMs() };
      item.lease = lease;
      byAckId.add(ackId, lease);
      schedule(lease);
      return lease;
    },
    /** Returns undefined for a stale or unknown ack id. */
    find: (ackId: string): Lease | undefined => byAckId.get(ackId),
    extend(lease: Lease, ms: number): void {
      unschedule(lease);
      lease.untilMs = time.nowMs() + ms;
      schedule(lease);
    },
    end(lease: Lease): void {
      unschedule(lease);
      byAckId.delete(lease.ackId);
      lease.item.lease = undefined;
      lease.consumer.settled(lease.item.bytes);
    },
    all: (): readonly Lease[] => [...byAckId.values()],
  };
}
