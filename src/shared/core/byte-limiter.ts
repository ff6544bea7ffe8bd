/** Limits the number of bytes held in memory at once. */
export type ByteLimiter = {
  /**
   * Calls `begin` once there is capacity, synchronously if possible. The caller must call `leave`
   * exactly once when it is done.
   */
  enter(bytes: number, begin: (leave: () => void) => void): void;
};

/** Requests up to this size never wait, so that a few large messages cannot block ordinary ones. */
const smallBytes = 100_000;

/**
 * Admits requests in order, up to `mostBytes` in total. An oversized request is admitted once no
 * other large request is active.
 */
export function createByteLimiter(mostBytes: number): ByteLimiter {
  const waiting: { readonly bytes: number; readonly begin: (leave: () => void) => void }[] = [];
  let takenBytes = 0;
  const admit = () => {
    while (waiting[0]) {
      const { bytes, begin } = waiting[0];
      if (takenBytes > 0 && takenBytes + bytes > mostBytes) return;
      waiting.shift();
      takenBytes += bytes;
      begin(() => {
        takenBytes -= bytes;
        admit();
      });
    }
  };
  return {
    enter(bytes, begin) {
      if (bytes <= smallBytes) return begin(() => {});
      waiting.push({ bytes, begin });
      admit();
    },
  };
}
