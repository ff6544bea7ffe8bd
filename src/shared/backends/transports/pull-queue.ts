import { BoundedCache } from '../../core/bounded-cache.ts';
import { type DeliveryContext, extendContext } from '../../core/delivery.ts';
import { attribute, isCharged, type Message } from '../../core/message.ts';
import type { Clock } from '../../core/ports.ts';
import { chargedWaitLeftMs, crowdsOutOthers } from '../../execution/decide-slots.ts';
import type { PulledDelivery } from './pull-client.ts';

interface QueueParts {
  readonly clock: Clock;
  /** Whether a message can be stored without a slot. */
  mayStore(message: Message): boolean;
  /** Lets a delivery go on without a slot, if it will only wait for its turn in a stream. */
  skipsQueue(delivery: PulledDelivery): boolean;
  /** @param context absent if a pause or close has ended the wait */
  onEnd(delivery: PulledDelivery, context?: DeliveryContext): void;
}

/** For a delivery that cannot be stored. */
export const noLimit = Number.POSITIVE_INFINITY;

const rememberedFailures = 10_000;

/** The deliveries of a pull that wait for their first concurrency slot. */
export function createPullQueue(parts: QueueParts) {
  const { clock, mayStore, skipsQueue, onEnd } = parts;
  const failed = new BoundedCache<string, true>(rememberedFailures);
  const byStream = new Map<string, number>();
  let size = 0;

  const count = ({ attributes }: Message, change: 1 | -1) => {
    size += change;
    const stream = attributes[attribute.stream];
    if (stream === undefined) return;
    const waiting = (byStream.get(stream) ?? 0) + change;
    if (waiting > 0) byStream.set(stream, waiting);
    else byStream.delete(stream);
  };

  return {
    /**
     * @param limitMs a delivery that has used an attempt is stored after waiting this long. By default
     * the time counts from its receipt
     */
    add(delivery: PulledDelivery, limitMs = chargedWaitLeftMs(delivery.context.heldMs?.() ?? 0)) {
      const { message, slot, context } = delivery;
      const hasFailed = failed.delete(message.messageId);
      if (!hasFailed && !isCharged(message) && skipsQueue(delivery))
        return onEnd(delivery, context);
      let cancelTimer: (() => void) | undefined;
      const end: QueueParts['onEnd'] = (...call) => {
        cancelTimer?.();
        count(message, -1);
        onEnd(...call);
      };
      count(message, 1);
      // Protection: a delivery that has used an attempt does not wait for a slot.
      const hasLimit = !hasFailed && isCharged(message) && limitMs < noLimit && mayStore(message);
      const untilMs = hasLimit ? clock.monotonicMs() + limitMs : noLimit;
      const leftMs = () => Math.max(untilMs - clock.monotonicMs(), 0);
      const granted = () => (hasLimit ? extendContext(context, { maxWaitMs: leftMs() }) : context);
      const cancelWait = slot.wait(hasFailed ? 'redelivery' : 'delivery', (hasSlot) =>
        end(delivery, hasSlot ? granted() : undefined),
      );
      if (!hasLimit) return;
      cancelTimer = clock.after(leftMs(), () => {
        cancelWait();
        end(delivery, extendContext(context, { hasNoSlot: true }));
      });
    },
    /** Its redelivery then runs within the share of retries. */
    noteFailure: ({ messageId }: Message): void => void failed.set(messageId, true),
    /** See `SlotSharing.isCrowded`. */
    isCrowded: ({ attributes }: Message): boolean =>
      crowdsOutOthers(byStream.get(attributes[attribute.stream] ?? '') ?? 0, size),
  };
}
