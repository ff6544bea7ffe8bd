import type { Clock } from '../../core/ports.ts';
import {
  canUseSlot,
  decideNextQueue,
  idleSlotMs,
  isRetryQueue,
  retryPauseMs,
  type SlotLoad,
  type SlotQueue,
  slotQueues,
  stalledAfterMs,
} from '../../execution/decide-slots.ts';

/** The slot of one delivery or one piece of stored work, which may leave and take it many times. */
export interface Slot {
  /**
   * Leaves the slot, and waits for it in a queue. Call `fill` afterwards.
   * @param onEnd gets false if the wait was refused
   * @returns a function that ends the wait without calling `onEnd`
   */
  wait(queue: SlotQueue, onEnd: (hasSlot: boolean) => void): () => void;
  isHeld(): boolean;
  /** Takes the slot at once, even beyond the concurrency. */
  take(): void;
  /** Has no effect on a slot that is not held. Call `fill` afterwards. */
  leave(): void;
  /** Whether work in one of these queues could use this slot. */
  isWantedBy(queues: readonly SlotQueue[]): boolean;
  /** See `SlotSharing`. */
  tryRetry(): boolean;
  isRetry(): boolean;
  endRetry(): void;
}

export interface Slots {
  /** A slot that is not held yet. */
  create(): Slot;
  /** Gives the free slots to waiting work. */
  fill(): void;
  /** Ends every wait in these queues without a slot. */
  refuse(queues: readonly SlotQueue[]): void;
  taken(): number;
  /** How much work waits in a queue; by default in all queues. */
  waiting(queue?: SlotQueue): number;
}

export interface SlotLimits {
  readonly concurrency: number;
  /** How many of the slots retries may use. */
  readonly retrySlots: number;
}

interface SlotParts {
  readonly clock: Clock;
  /** False while a pause or the rate limit lets no new work begin. */
  mayBegin(taken: number): boolean;
  /** Called when work may begin although no slot was released. It must call `fill`. */
  onChange(): void;
}

type Waiters = Set<(hasSlot: boolean) => void>;

/** The concurrency slots of one subscription. `decide-slots.ts` has the rules. */
export function createSlots({ concurrency, retrySlots }: SlotLimits, parts: SlotParts): Slots {
  const waiting = Object.fromEntries(slotQueues.map((queue) => [queue, new Set()])) as Record<
    SlotQueue,
    Waiters
  >;
  const { clock } = parts;
  const order = [...slotQueues];
  let taken = 0;
  let retrying = 0;
  /** Set while retries leave the only slot to other work. */
  let retryPause: { readonly untilMs: number; cancelIdle?: () => void } | undefined;
  let areRetriesStalled = false;
  let cancelStall: (() => void) | undefined;

  const load = (retries = retrying): SlotLoad => ({
    waiting,
    order,
    areRetriesStalled,
    mayRetry: retries < retrySlots && !(retryPause && clock.monotonicMs() < retryPause.untilMs),
  });

  const watchStoredRetries = () => {
    if (waiting.storedRetry.size > 0)
      cancelStall ??= clock.after(stalledAfterMs, () => {
        areRetriesStalled = true;
        parts.onChange();
      });
    else {
      cancelStall?.();
      cancelStall = undefined;
      areRetriesStalled = false;
    }
  };

  const watchIdleSlot = () => {
    if (!retryPause) return;
    retryPause.cancelIdle?.();
    if (taken > 0) return;
    retryPause.cancelIdle = clock.after(idleSlotMs, () => {
      retryPause = undefined;
      parts.onChange();
    });
  };

  const create = (): Slot => {
    let isHeld = false;
    let isRetry = false;
    let retrySinceMs = 0;
    const setRetry = (value: boolean) => {
      if (value === isRetry) return;
      isRetry = value;
      retrying += value ? 1 : -1;
      const nowMs = clock.monotonicMs();
      const pauseMs = value ? 0 : retryPauseMs(concurrency, nowMs - retrySinceMs);
      if (pauseMs > 0) retryPause = { ...retryPause, untilMs: nowMs + pauseMs };
      retrySinceMs = nowMs;
    };
    const setHeld = (value: boolean) => {
      taken += Number(value) - Number(isHeld);
      isHeld = value;
      if (!value) setRetry(false);
    };
    return {
      wait(queue, onEnd) {
        setHeld(false);
        const cancel = () => {
          waiting[queue].delete(end);
          if (queue === 'storedRetry') watchStoredRetries();
        };
        const end = (hasSlot: boolean) => {
          cancel();
          setHeld(hasSlot);
          setRetry(hasSlot && isRetryQueue(queue));
          onEnd(hasSlot);
        };
        waiting[queue].add(end);
        if (queue === 'storedRetry') watchStoredRetries();
        return cancel;
      },
      isHeld: () => isHeld,
      take: () => setHeld(true),
      leave: () => setHeld(false),
      isWantedBy(queues) {
        const without = load(retrying - Number(isRetry));
        return isHeld && queues.some((queue) => canUseSlot(queue, without));
      },
      tryRetry() {
        if (isHeld && load().mayRetry) setRetry(true);
        return isRetry || !isHeld;
      },
      isRetry: () => isRetry,
      endRetry() {
        if (!isRetry) return;
        setRetry(false);
        parts.onChange();
      },
    };
  };

  return {
    create,
    fill() {
      while (taken < concurrency) {
        const queue = decideNextQueue(load(), parts.mayBegin(taken));
        if (!queue) break;
        order.push(...order.splice(order.indexOf(queue), 1));
        const [grant] = waiting[queue];
        grant?.(true);
      }
      watchIdleSlot();
    },
    refuse(queues) {
      for (const end of queues.flatMap((queue) => [...waiting[queue]])) end(false);
    },
    taken: () => taken,
    waiting: (queue) =>
      queue ? waiting[queue].size : order.reduce((sum, one) => sum + waiting[one].size, 0),
  };
}
