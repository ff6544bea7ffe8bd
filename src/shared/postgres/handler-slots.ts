import type { Pool } from 'pg';
import type { Clock } from '../core/ports.ts';
import { createLimiter } from '../outbox/limiter.ts';

/** Bridges the time between one handler's end and the next one's start. */
const handOverMs = 1_000;

const byPool = new WeakMap<Pool, ReturnType<typeof createSlots>>();

/** Handlers leave one connection of a pool free, if it has two: for the rest of the program, and for a handler that also queries the pool. */
export function handlerSlotsOf(pool: Pool, clock: Clock) {
  const slots = byPool.get(pool) ?? createSlots(Math.max(pool.options.max - 1, 1), clock);
  byPool.set(pool, slots);
  return slots;
}

function createSlots(count: number, clock: Clock) {
  const limited = createLimiter(clock, count, Number.POSITIVE_INFINITY);
  let running = 0;
  let endedAtMs = Number.NEGATIVE_INFINITY;
  return {
    /** Runs a transaction in a slot, which it may free before it ends. */
    inSlot: <T>(transact: (free: () => void) => Promise<T>): Promise<T> =>
      new Promise((resolve, reject) => {
        void limited(() => new Promise<void>((free) => void transact(free).then(resolve, reject).finally(free)));
      }),
    /** Runs a handler that has its connection. */
    counted<T>(handle: () => Promise<T>): Promise<T> {
      running += 1;
      return handle().finally(() => {
        running -= 1;
        endedAtMs = clock.monotonicMs();
      });
    },
    isBusy: () => running > 0 || clock.monotonicMs() - endedAtMs < handOverMs,
  };
}
