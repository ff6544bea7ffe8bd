import type { DeliveryContext, ReleasableSlot } from '../../core/delivery.ts';
import type { MemoryWait } from './decide-wait.ts';

/** The concurrency slot of a pulled delivery. A delivery needs its slot only to run a stream. */
export type DeliverySlot = ReturnType<typeof deliverySlotOf>;

export function deliverySlotOf(slot: ReleasableSlot, context: DeliveryContext) {
  let isReleased = slot.hasLeft === true;
  const regain = async () => {
    if (!isReleased) return true;
    await slot.back();
    isReleased = context.signal.aborted;
    return !isReleased;
  };
  return {
    isReleased: (): boolean => isReleased,
    /** Whether the flow control has room for the delivery to wait without its slot. */
    hasRoom: (): boolean => slot.hasRoom(),
    releaseToWait({ fillsFlowControl }: MemoryWait): void {
      if (fillsFlowControl && slot.leaveBriefly) slot.leaveBriefly();
      // A transport without `leaveBriefly` may not expect a second `leave`.
      else if (!isReleased || slot.leaveBriefly) slot.leave();
      isReleased = true;
    },
    /** Makes room for another delivery to wait. */
    async releaseToPark(): Promise<void> {
      // A busy stream gives up a slot only once a second, so a backlog cannot be parked in slots.
      // Protection: parking needs no slot.
      if (!slot.leaveBriefly) return void (await regain());
      slot.leaveBriefly();
      isReleased = true;
    },
    /**
     * Waits for a free slot, if the slot is released.
     * @returns false if the delivery was aborted, and must run nothing
     */
    regain,
    /** Called when a run takes the waiting delivery. */
    inherit(): void {
      if (isReleased) slot.inherit();
      isReleased = false;
    },
  };
}
