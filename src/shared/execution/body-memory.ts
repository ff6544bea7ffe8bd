import { type ByteTicket, createByteLimiter, smallBytes } from '../core/byte-limiter.ts';
import { maxMessageBytes } from '../core/message-limits.ts';
import type { SlotSharing } from '../core/slot-sharing.ts';

/**
 * The memory for large bodies from the database: those of retries, delays, retried dead letters and
 * parked messages. It is separate from the memory for deliveries (`body-budget.ts` and
 * `decide-window.ts`), so that neither kind of work can starve the other.
 *
 * No cycle of waits can form. A push never waits for a hold, and stored work waits for one without
 * its concurrency slot and before it claims its message. `briefly` waits only for store calls.
 */
export type BodyMemory = ReturnType<typeof createBodyMemory>;

/** What a stored message needs before it is claimed. */
export interface MessageNeeds {
  readonly bodyBytes: number;
  /** The message has failed before, and so gets only the retries' share of memory and slots. */
  readonly isRetry: boolean;
}

/** The room for one body at a time. A small body needs none, and a single body always fits. */
export type BodyHold = ReturnType<BodyMemory['hold']>;

const mediumBytes = 1_000_000;

/** Loading a body and sending it to a sink takes about ten times its size. */
const functionLimits = {
  /** The reserve that failing messages cannot fill. */
  firstAttempts: maxMessageBytes,
  largeRetries: maxMessageBytes,
  /** Bodies up to `mediumBytes` have this room, so that they do not wait behind the largest bodies. */
  medium: 3_000_000,
  ahead: 16_000_000,
};
type MemoryLimits = typeof functionLimits;

/** @param heldBytes what the subscription may hold of deliveries */
export const subscriptionLimitsOf = (heldBytes: number): MemoryLimits => ({
  firstAttempts: heldBytes * 0.4,
  largeRetries: heldBytes * 0.4,
  medium: heldBytes * 0.4,
  ahead: 64_000_000,
});

type Pool = Exclude<keyof MemoryLimits, 'ahead'>;

/** A message takes its room from the first of these pools that has enough. */
function poolsFor({ bodyBytes, isRetry }: MessageNeeds): readonly Pool[] {
  if (bodyBytes > mediumBytes) return [isRetry ? 'largeRetries' : 'firstAttempts'];
  return isRetry ? ['medium'] : ['medium', 'firstAttempts'];
}

export function createBodyMemory(limits = functionLimits) {
  const pools = {
    firstAttempts: createByteLimiter(limits.firstAttempts),
    largeRetries: createByteLimiter(limits.largeRetries),
    medium: createByteLimiter(limits.medium),
  };
  const passing = createByteLimiter(maxMessageBytes);

  const hold = () => {
    const tickets: ByteTicket[] = [];
    let allowedBytes = smallBytes;
    const release = () => {
      allowedBytes = smallBytes;
      for (const ticket of tickets.splice(0)) ticket.leave();
    };
    const enter = (needs: MessageNeeds): Promise<void> =>
      new Promise((resolve) => {
        release();
        for (const name of poolsFor(needs)) {
          const own = tickets.length;
          const ticket = pools[name].enter(needs.bodyBytes, () => {
            allowedBytes = Math.max(needs.bodyBytes, smallBytes);
            for (const other of tickets.filter((_, index) => index !== own)) other.leave();
            resolve();
          });
          tickets.push(ticket);
          if (needs.bodyBytes <= allowedBytes) return;
        }
      });
    return {
      /** The size of the largest body that may be loaded now. */
      allowedBytes: (): number => allowedBytes,
      /** Takes the room if it is free, and no other work waits for it. */
      tryTake(needs: MessageNeeds): boolean {
        const { bodyBytes } = needs;
        if (bodyBytes > allowedBytes) void enter(needs);
        if (bodyBytes > allowedBytes) release();
        return bodyBytes <= allowedBytes;
      },
      /**
       * Waits for the room, and leaves the caller's slot to other work meanwhile, or if that waits.
       * @returns false if the caller must end without starting a handler
       */
      async take(needs: MessageNeeds, slot: SlotSharing | undefined): Promise<boolean> {
        const entered = enter(needs);
        const mayGoOn = needs.bodyBytes <= allowedBytes && !slot?.isWanted();
        const isTaken = mayGoOn || (await slot?.leaveUntil?.(entered)) === true;
        if (!isTaken) release();
        return isTaken;
      },
      release,
    };
  };

  return {
    /** How much all streams together may prefetch of smaller parked messages. */
    aheadBytes: limits.ahead,
    /** For work that keeps a body while a handler runs. */
    hold,
    /** Runs store calls that load this many bytes, once there is room. They must not take a hold. */
    async briefly<T>(bytes: number, calls: () => Promise<T>): Promise<T> {
      const leave = await new Promise<() => void>((resolve) => passing.enter(bytes, resolve));
      return calls().finally(leave);
    },
  };
}
