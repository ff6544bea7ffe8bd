export type ByteTicket = {
  /** Frees the bytes, or stops waiting for them. Further calls do nothing. */
  leave(): void;
  /** Frees the bytes above this number. */
  shrinkTo(bytes: number): void;
};

/** Requests up to this size never wait, so that a few large messages cannot block ordinary ones. */
export const smallBytes = 100_000;

/**
 * Limits the number of bytes held in memory at once. It admits requests in order, up to `mostBytes`
 * in total. An oversized request is admitted once no other large request is active.
 * @param exemptBytes requests up to this size neither wait nor count
 */
export function createByteLimiter(mostBytes: number, exemptBytes = smallBytes) {
  const waiting = new Set<{ readonly bytes: number; start(): void }>();
  let takenBytes = 0;
  const admit = () => {
    for (const waiter of waiting) {
      if (takenBytes > 0 && takenBytes + waiter.bytes > mostBytes) return;
      waiting.delete(waiter);
      waiter.start();
    }
  };
  return {
    /**
     * Calls `begin` once there is capacity, synchronously if possible. The caller must call `leave`
     * when it is done.
     */
    enter(bytes: number, begin: (leave: () => void) => void): ByteTicket {
      let ownBytes = 0;
      const hold = (held: number) => {
        takenBytes += held - ownBytes;
        ownBytes = held;
      };
      const shrinkTo = (kept: number) => {
        hold(Math.min(kept, ownBytes));
        admit();
      };
      const leave = () => {
        waiting.delete(waiter);
        shrinkTo(0);
      };
      const waiter = {
        bytes,
        start() {
          hold(bytes);
          begin(leave);
        },
      };
      if (bytes <= exemptBytes) begin(leave);
      else {
        waiting.add(waiter);
        admit();
      }
      return { leave, shrinkTo };
    },
    hasWaiters: () => waiting.size > 0,
  };
}
