/** Bounds the bytes that are in hand at a time. */
export type Room = {
  /** Calls `begin` once there is room, within this call where there is room now; who is in calls `leave` once, in the end. */
  enter(bytes: number, begin: (leave: () => void) => void): void;
};

/** What is no larger never waits, or messages of usual size would stand behind a few large ones. */
const smallBytes = 100_000;

/** A room for so many bytes, which come in by their order. What is larger than the whole room comes once no other large one is in it. */
export function createRoom(mostBytes: number): Room {
  const waiting: { readonly bytes: number; readonly begin: (leave: () => void) => void }[] = [];
  let takenBytes = 0;
  const admit = () => {
    for (let next = waiting[0]; next && (takenBytes === 0 || takenBytes + next.bytes <= mostBytes); next = waiting[0]) {
      const { bytes, begin } = next;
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
