import { type ByteTicket, createByteLimiter } from '../../core/byte-limiter.ts';
import type { Clock } from '../../core/ports.ts';
import type { BodyAllowance, BodyRefusal } from './bodies.ts';

/**
 * Each push uses several times its size in memory: as bytes, as a string, decoded, and when
 * forwarded. More would leave a function of 512 MB no margin.
 */
const budgetBytes = 23_000_000;

/** An upload that takes longer than this is ended if other requests wait for its memory. */
const uploadMs = 10_000;

const busy: BodyRefusal = { status: 429, text: 'too many large messages are waiting' };
const tooSlow: BodyRefusal = { status: 408, text: 'the body arrived too slowly' };

/** One request's part of the budget. */
export type BodyShare = BodyAllowance & {
  /** How long the request has waited for memory. */
  waitedMs(): number;
  /** Frees the memory. Further calls do nothing. */
  release(): void;
};

/**
 * Limits the total size of the large request bodies that are in memory.
 * @param maxWaitMs a request is refused after waiting this long; by default never
 */
export function createBodyBudget(clock: Clock, maxWaitMs?: number) {
  const limiter = createByteLimiter(budgetBytes);
  const unreleased = new Set<Promise<unknown>>();

  const share = (): BodyShare => {
    const refused = Promise.withResolvers<BodyRefusal>();
    let isReleased = false;
    let ticket: ByteTicket | undefined;
    let cancelTimer: (() => void) | undefined;
    let waitedMs = 0;

    const end = (refusal: BodyRefusal) => {
      isReleased = true;
      cancelTimer?.();
      unreleased.delete(refused.promise);
      refused.resolve(refusal);
      ticket?.leave();
    };
    const watchUpload = () => {
      cancelTimer = clock.after(uploadMs, () =>
        limiter.hasWaiters() ? end(tooSlow) : watchUpload(),
      );
    };
    return {
      refused: refused.promise,
      async reserve(bytes) {
        if (isReleased) return;
        cancelTimer?.();
        ticket?.leave();
        unreleased.add(refused.promise);
        const sinceMs = clock.monotonicMs();
        if (maxWaitMs !== undefined)
          cancelTimer = clock.after(maxWaitMs - waitedMs, () => end(busy));
        const admitted = Promise.withResolvers<void>();
        ticket = limiter.enter(bytes, () => {
          waitedMs += clock.monotonicMs() - sinceMs;
          cancelTimer?.();
          watchUpload();
          admitted.resolve();
        });
        await Promise.race([admitted.promise, refused.promise]);
      },
      arrived(bytes) {
        cancelTimer?.();
        ticket?.shrinkTo(bytes);
      },
      waitedMs: () => waitedMs,
      release: () => end(busy),
    };
  };

  return {
    share,
    /** For each request that has or awaits memory, a promise that resolves when it is released. */
    pending: (): readonly Promise<unknown>[] => [...unreleased],
  };
}
