import { createByteLimiter } from '../../core/byte-limiter.ts';
import { ToolkitError } from '../../core/errors.ts';
import type { PayloadStore } from '../../core/ports.ts';

/** Matches the flow control limit of the Pub/Sub client. */
const maxBodyBytes = 104_857_600;

/**
 * Limits the bytes of the stored bodies that runs hold at once. Runs get room in the order in which
 * they ask; a single body always fits.
 */
export function createBodyLimit(payloads: PayloadStore, mostBytes = maxBodyBytes) {
  const limiter = createByteLimiter(mostBytes, 0);
  /** For each run that waits for room, the function that rejects its wait. */
  const refusals = new Set<() => void>();
  let isClosed = false;

  /** @returns a function that frees the room */
  const reserve = (bytes: number) =>
    new Promise<() => void>((resolve, reject) => {
      const refuse = () => {
        if (!refusals.delete(refuse)) return;
        reject(new ToolkitError('SERVICE_UNAVAILABLE', 'the subscription is closing'));
        ticket.leave();
      };
      refusals.add(refuse);
      const ticket = limiter.enter(bytes, (leave) => {
        refusals.delete(refuse);
        resolve(leave);
      });
      if (isClosed) refuse();
    });

  return {
    /**
     * For one run, which has one body: its first `get` waits for room, and the room is kept until
     * `release`.
     */
    share(): { readonly payloads: PayloadStore; release(): void } {
      let leave: (() => void) | undefined;
      const get: PayloadStore['get'] = async (ref) => {
        leave ??= await reserve(ref.bytes);
        return payloads.get(ref);
      };
      return { payloads: { ...payloads, get }, release: () => leave?.() };
    },
    /** From now on a `get` that would have to wait rejects. */
    close(): void {
      isClosed = true;
      for (const refuse of refusals) refuse();
    },
  };
}
