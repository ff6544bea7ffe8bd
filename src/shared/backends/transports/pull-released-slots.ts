import type { ReleasableSlot } from '../../core/delivery.ts';
import { sizeOf } from '../../core/message-limits.ts';
import type { PulledDelivery } from './pull-client.ts';

/**
 * The fraction of the client's outstanding limit that waiting deliveries may use. The rest stays
 * free for other streams, unless the backlog of a fast stream slows the intake.
 */
const share = 0.75;

/**
 * Tracks deliveries that released their concurrency slots to wait for their turn in a stream.
 * @param fillSlots called when a slot is released or requested
 */
export function createReleasedSlots(
  outstanding: { readonly messages: number; readonly bytes: number },
  fillSlots: () => void,
) {
  const bytesOf = new Map<PulledDelivery, number>();
  let bytes = 0;
  let isClosing = false;
  const forget = (delivery: PulledDelivery) => {
    bytes -= bytesOf.get(delivery) ?? 0;
    bytesOf.delete(delivery);
  };
  return {
    of(delivery: PulledDelivery): ReleasableSlot {
      const { slot } = delivery;
      const own = sizeOf(delivery.message);
      return {
        hasRoom: () =>
          !isClosing &&
          bytesOf.size + 1 <= outstanding.messages * share &&
          bytes + own <= outstanding.bytes * share,
        leave() {
          slot.leave();
          bytesOf.set(delivery, own);
          bytes += own;
          // Deferred, because a backlog would otherwise recurse once per delivery.
          queueMicrotask(fillSlots);
        },
        inherit() {
          slot.take();
          forget(delivery);
        },
        back: () =>
          new Promise((resolve) => {
            slot.wait('returning', () => {
              forget(delivery);
              resolve();
            });
            fillSlots();
          }),
      };
    },
    waiting: bytesOf as { readonly size: number },
    forget,
    isMemoryFull: () => bytes > outstanding.bytes * share,
    /** Aborts the waiting deliveries, whose handlers have not started. */
    close(why: Error): void {
      isClosing = true;
      for (const delivery of bytesOf.keys()) delivery.stop(why);
    },
    reopen(): void {
      isClosing = false;
    },
  };
}
