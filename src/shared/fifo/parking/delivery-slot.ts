import type { DeliveryContext, ReleasableSlot } from '../../core/delivery.ts';
import type { MemoryWait } from './decide-wait.ts';

/** The concurrency slot of a pulled delivery. A delivery needs its slot only to run a stream. */
export interface DeliverySlot {
  isReleased(): boolean;
  /** Whether the flow control has room for the delivery to wait without its slot. */
  hasRoom(): boolean;
  releaseToWait(wait: MemoryWait): void;
  /** Makes room for another delivery to wait. */
  releaseToPark(): Promise<void>;
  /**
   * Waits for a free slot, if the slot is released.
   * @returns false if the delivery was aborted, and must run nothing
   */
  regain(): Promise<boolean>;
  /** Called when a run takes the waiting delivery. */
  inherit(): void;
}

export function deliverySlotOf(slot: ReleasableSlot, context: DeliveryContext): DeliverySlot {
  let isReleased = slot.hasLeft === true;
  const regain = async () => {
    if (!isReleased) return true;
    await slot.back();
    isReleased = context.signal.aborted;
    return !isReleased;
  };
  return {
    isReleased: () => isReleased,
    hasRoom: () => slot.hasRoom(),
    releaseToWait({ fillsFlowControl }) {
      if (fillsFlowControl && slot.leaveBriefly) slot.leaveBriefly();
      // A transport without `leaveBriefly` may not expect a second `leave`.
      else if (!isReleased || slot.leaveBriefly) slot.leave();
      isReleased = true;
    },
    async releaseToPark() {
      // A busy stream gives up a slot only once a second, so a backlog cannot be parked in slots.
      // Protection: parking needs no slot.
      if (!slot.leaveBriefly) return void (await regain());
      slot.leaveBriefly();
      isReleased = true;
    },
    regain,
    inherit() {
      if (isReleased) slot.inherit();
      isReleased = false;
    },
  };
}
