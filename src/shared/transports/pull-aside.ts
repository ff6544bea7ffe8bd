import type { Aside } from '../core/delivery.ts';
import { sizeOf } from '../core/message-limits.ts';
import type { PulledDelivery } from './pull-client.ts';

/** Of what the client keeps outstanding. The rest stays free for other streams. */
const share = 0.75;

/**
 * The deliveries of a pull that have left their places while they wait for their turn in a stream.
 * @param fillPlaces called when a place has become free, or is wanted
 */
export function createAsides(outstanding: { readonly messages: number; readonly bytes: number }, fillPlaces: () => void) {
  const bytesOf = new Map<PulledDelivery, number>();
  const returning: (() => void)[] = [];
  let bytes = 0;
  let isClosing = false;
  const forget = (delivery: PulledDelivery) => {
    bytes -= bytesOf.get(delivery) ?? 0;
    bytesOf.delete(delivery);
  };
  return {
    of(delivery: PulledDelivery): Aside {
      const own = sizeOf(delivery.message);
      return {
        hasRoom: () => !isClosing && bytesOf.size + 1 <= outstanding.messages * share && bytes + own <= outstanding.bytes * share,
        leave() {
          bytesOf.set(delivery, own);
          bytes += own;
          // Not within this call: a backlog would leave one place after the other on one stack.
          queueMicrotask(fillPlaces);
        },
        inherit: () => forget(delivery),
        back: () =>
          new Promise((resolve) => {
            returning.push(() => {
              forget(delivery);
              resolve();
            });
            fillPlaces();
          }),
      };
    },
    count: () => bytesOf.size,
    /** What gives a place to the delivery that has wanted one back for longest. */
    nextReturning: () => returning.shift(),
    forget,
    /** No handler has begun them, so they are told to stop waiting. */
    close(why: Error): void {
      isClosing = true;
      for (const delivery of bytesOf.keys()) delivery.stop(why);
    },
    reopen(): void {
      isClosing = false;
    },
  };
}
