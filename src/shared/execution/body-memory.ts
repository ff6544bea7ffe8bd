import { type ByteTicket, createByteLimiter, smallBytes } from '../core/byte-limiter.ts';
import { maxMessageBytes } from '../core/message-limits.ts';
import type { SlotSharing } from '../core/slot-sharing.ts';

/**
 * The memory of a deployed function for large bodies from its database: those of retries, delays,
 * retried dead letters and parked messages. It is separate from the memory for pushes
 * (`body-budget.ts`), so that neither kind of work can starve the other.
 *
 * No cycle of waits can form. A push never waits for a hold, and stored work waits for one without
 * its concurrency slot and before it claims its message. `briefly` waits only for store calls.
 */
export type BodyMemory = {
  /** For work that keeps a body while a handler runs. */
  hold(): BodyHold;
  /** Runs store calls that load this many bytes, once there is room. They must not take a hold. */
  briefly<T>(bytes: number, calls: () => Promise<T>): Promise<T>;
};

/** The room for one body at a time. A small body needs none, and a single body always fits. */
export type BodyHold = {
  /** The size of the largest body that may be loaded now. */
  allowedBytes(): number;
  /** Takes the room if it is free, and no other work waits for it. */
  tryTake(bytes: number): boolean;
  /**
   * Waits for the room, and leaves the caller's slot to other work meanwhile, or if that waits.
   * @returns false if the caller must end without starting a handler
   */
  take(bytes: number, slot: SlotSharing | undefined): Promise<boolean>;
  release(): void;
};

/** Loading a body and sending it to a sink takes about ten times its size. */
const heldBytes = maxMessageBytes;
/** Further room for bodies up to `mediumBytes`, so that they do not wait behind the largest ones. */
const reserveBytes = 3_000_000;
const mediumBytes = 1_000_000;

export function createBodyMemory(): BodyMemory {
  const held = createByteLimiter(heldBytes);
  const reserve = createByteLimiter(reserveBytes);
  const passing = createByteLimiter(maxMessageBytes);

  const hold = (): BodyHold => {
    let ticket: ByteTicket | undefined;
    let allowedBytes = smallBytes;
    const release = () => {
      allowedBytes = smallBytes;
      ticket?.leave();
    };
    const enter = (bytes: number): Promise<void> =>
      new Promise((resolve) => {
        release();
        const begin = () => {
          allowedBytes = Math.max(bytes, smallBytes);
          resolve();
        };
        ticket = held.enter(bytes, begin);
        if (bytes <= allowedBytes || bytes > mediumBytes) return;
        ticket.leave();
        ticket = reserve.enter(bytes, begin);
      });
    return {
      allowedBytes: () => allowedBytes,
      tryTake(bytes) {
        if (bytes > allowedBytes) void enter(bytes);
        if (bytes > allowedBytes) release();
        return bytes <= allowedBytes;
      },
      async take(bytes, slot) {
        const entered = enter(bytes);
        const mayGoOn = bytes <= allowedBytes && !slot?.isWanted();
        const isTaken = mayGoOn || (await slot?.leaveUntil?.(entered)) === true;
        if (!isTaken) release();
        return isTaken;
      },
      release,
    };
  };

  return {
    hold,
    async briefly(bytes, calls) {
      const leave = await new Promise<() => void>((resolve) => passing.enter(bytes, resolve));
      return calls().finally(leave);
    },
  };
}
