import { BoundedCache } from '../../core/bounded-cache.ts';
import type { ReleasableSlot } from '../../core/delivery.ts';
import { attribute, type Message, validSequenceRefOf } from '../../core/message.ts';
import type { Clock } from '../../core/ports.ts';
import type { PulledDelivery } from './pull-client.ts';
import type { Held } from './pull-held.ts';

interface ReleasedSlotParts {
  readonly clock: Clock;
  readonly concurrency: number;
  readonly held: Held;
  /** Called when a slot is released or requested. */
  fillSlots(): void;
}

/** Longer than the usual wait of a delivery, which then releases its slot again. */
const backlogMs = 6_000;
const rememberedBacklogs = 2_000;

/** The deliveries that released their concurrency slots to wait for their turn in a stream, or to be parked. */
export function createReleasedSlots(parts: ReleasedSlotParts) {
  const { clock, concurrency, held, fillSlots } = parts;
  const backlogsUntilMs = new BoundedCache<string, number>(rememberedBacklogs);
  const released = new Set<PulledDelivery>();
  /** Set during a pause or close. */
  let closedBy: Error | undefined;

  const forget = (delivery: PulledDelivery) => {
    if (released.delete(delivery)) held.setAside(delivery, undefined);
  };
  const release = (delivery: PulledDelivery, aside: 'waiting' | 'briefly') => {
    released.add(delivery);
    held.setAside(delivery, aside);
    const stream = delivery.message.attributes[attribute.stream];
    if (stream !== undefined && released.size > concurrency + 1)
      backlogsUntilMs.set(stream, clock.monotonicMs() + backlogMs);
    if (!delivery.slot.isHeld()) return;
    delivery.slot.leave();
    // Deferred, because a backlog would otherwise recurse once per delivery.
    queueMicrotask(fillSlots);
  };

  /** A delivery that is aborted goes to another worker, and must not wait for a running handler. */
  const regain = (delivery: PulledDelivery): Promise<void> =>
    new Promise((resolve) => {
      if (closedBy) delivery.stop(closedBy);
      const { signal } = delivery.context;
      if (signal.aborted) return resolve();
      const giveUp = () => resolve(cancel());
      const cancel = delivery.slot.wait('returning', () => {
        signal.removeEventListener('abort', giveUp);
        forget(delivery);
        resolve();
      });
      signal.addEventListener('abort', giveUp);
      fillSlots();
    });

  return {
    of(delivery: PulledDelivery): ReleasableSlot {
      const { slot } = delivery;
      return {
        hasLeft: released.has(delivery),
        hasRoom: () => !closedBy && held.hasRoom(delivery),
        leave: () => release(delivery, 'waiting'),
        leaveBriefly: () => release(delivery, 'briefly'),
        inherit() {
          slot.take();
          forget(delivery);
        },
        back: () => regain(delivery),
      };
    },
    /** Whether the message is numbered, and belongs to a stream whose backlog is widening the flow control. */
    isInBacklog(message: Message): boolean {
      const stream = validSequenceRefOf(message)?.stream;
      return stream !== undefined && clock.monotonicMs() < (backlogsUntilMs.get(stream) ?? 0);
    },
    /** Called when a delivery has ended. */
    forget,
    /** Aborts these deliveries, whose handlers have not started. */
    close(why: Error): void {
      closedBy = why;
      for (const delivery of released) delivery.stop(why);
    },
    reopen(): void {
      closedBy = undefined;
    },
  };
}
