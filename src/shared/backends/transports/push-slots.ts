import { ShutdownError } from '../../core/delivery.ts';
import { ToolkitError } from '../../core/errors.ts';
import type { Clock } from '../../core/ports.ts';
import type { SlotSharing } from '../../core/slot-sharing.ts';
import { requestRunMs, waitAtMost } from '../../core/time.ts';
import { retrySlotsOf, type SlotQueue, slotQueues } from '../../execution/decide-slots.ts';
import type { Scope } from '../../execution/scheduling/due-source.ts';
import { createPullGate, type Pace } from './pull-pace.ts';
import { createSlots, type Slot } from './slots.ts';

export type PushSlots = ReturnType<typeof createPushSlots>;

/** How long a handler has to stop once its signal has aborted. */
const stopMs = 1_000;

type OpenRequest = { readonly stop: AbortController; readonly reject: (error: Error) => void };

/**
 * Limits how much work the requests of one push subscription do at once. No work outlives its
 * request, after which the process may have no CPU, unless `close` abandons the work.
 * @param during wraps each request
 * @param retrySlots how many of the slots retries may use
 */
export function createPushSlots(
  concurrency: number,
  clock: Clock,
  pace?: Pace,
  during = <T>(request: Promise<T>) => request,
  retrySlots = retrySlotsOf(concurrency),
) {
  /** Ends the waits of work that has left its slot until something else is ready. */
  const away = new Set<(isReady: boolean) => void>();
  const requests = new Map<Promise<unknown>, OpenRequest>();
  let isPaused = false;
  let isClosing = false;
  let isDraining = false;

  const fillSlots = () => {
    slots.fill();
    admission?.watch(slots.waiting() > 0);
  };
  // A request waits for the rate here, before it has a lease or a transaction.
  const admission = pace && createPullGate(pace, clock, fillSlots);
  const slots = createSlots(
    { concurrency, retrySlots },
    { clock, mayBegin: (taken): boolean => admission?.admits(taken) ?? true, onChange: fillSlots },
  );

  const refuseWaiting = () => {
    slots.refuse(slotQueues);
    for (const end of away) end(false);
    admission?.watch(false);
  };

  /** @returns whether the caller got the slot in time */
  const waitFor = (slot: Slot, queue: SlotQueue, waitMs: number): Promise<boolean> =>
    new Promise((resolve) => {
      const cancelTimer = clock.after(waitMs, () => {
        cancelWait();
        resolve(false);
        fillSlots();
      });
      const cancelWait = slot.wait(queue, (hasSlot) => {
        cancelTimer();
        resolve(hasSlot);
      });
      fillSlots();
    });

  /** @returns whether `ready` has resolved in time */
  const leaveUntil = (slot: Slot, ready: Promise<unknown>, waitMs: number): Promise<boolean> =>
    new Promise((resolve) => {
      const end = (isReady: boolean) => {
        away.delete(end);
        cancel();
        resolve(isReady);
      };
      const cancel = clock.after(waitMs, () => end(false));
      away.add(end);
      void ready.then(() => end(true));
      slot.leave();
      fillSlots();
    });

  const endedWithin = (timeoutMs: number, others: readonly Promise<unknown>[] = []) =>
    waitAtMost(clock, timeoutMs, Promise.allSettled([...requests.keys(), ...others]));

  const open = <T>(
    answer: (scope: Scope) => Promise<T>,
    queue: 'delivery' | 'stored',
    runMs: number,
    slotsForMs = runMs,
  ): Promise<T> => {
    const stop = new AbortController();
    const openedAtMs = clock.monotonicMs();
    const started = new Set<Promise<void>>();
    let isAnswered = false;
    const mayBegin = () =>
      !isAnswered && !isPaused && !isClosing && clock.monotonicMs() < openedAtMs + runMs;
    const leftMs = (ofMs = runMs) => openedAtMs + ofMs - clock.monotonicMs();
    // Stored work does not yield to a pass, which would claim records that another instance can run.
    const rivals = queue === 'stored' ? (['delivery'] as const) : slotQueues;
    const slotSharingOf = (slot: Slot): SlotSharing => {
      const waitAgain = async (waitsIn: SlotQueue) =>
        mayBegin() && waitFor(slot, waitsIn, leftMs());
      return {
        isWanted: () => slot.isWantedBy(rivals) && mayBegin(),
        yield: () => waitAgain('delivery'),
        leaveUntil: async (ready) =>
          mayBegin() && (await leaveUntil(slot, ready, leftMs())) && waitAgain(queue),
        tryRetry: slot.tryRetry,
        waitToRetry: () => waitAgain('storedRetry'),
        isRetry: slot.isRetry,
        endRetry: slot.endRetry,
      };
    };
    const placed = async (work: Parameters<Scope['inPlace']>[0]) => {
      const slot = slots.create();
      const waitMs = leftMs(slotsForMs);
      if (!mayBegin() || waitMs <= 0 || !(await waitFor(slot, queue, waitMs))) return;
      try {
        await work(slotSharingOf(slot));
      } finally {
        slot.leave();
        fillSlots();
      }
    };
    const inPlace: Scope['inPlace'] = (work) => {
      const running = placed(work).finally(() => started.delete(running));
      started.add(running);
      return running;
    };
    const run = async () => {
      try {
        return await answer({ signal: stop.signal, inPlace, mayBegin });
      } finally {
        while (started.size > 0) await Promise.allSettled(started);
        // Protection: no handler starts after its request is answered.
        isAnswered = true;
      }
    };
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    run().then(resolve, reject);
    const request: Promise<T> = during(promise).finally(() => requests.delete(request));
    requests.set(request, { stop, reject });
    return request;
  };

  return {
    /**
     * Resolves once `answer` and all work that it started have ended. Work that gets no slot in
     * time is skipped.
     * @param waitedMs how long the request has waited already
     * @param slotsForMs for how long it may wait for a slot; by default as long as it may run
     * @throws the error of `answer`; SERVICE_UNAVAILABLE if `close` abandons the request
     */
    inRequest: <T>(
      answer: (scope: Scope) => Promise<T>,
      waitedMs = 0,
      slotsForMs?: number,
    ): Promise<T> => open(answer, 'delivery', requestRunMs - waitedMs, slotsForMs),
    /**
     * Like `inRequest`, for stored work.
     * @param slotsForMs for how long the request gets further slots
     */
    inPass: <T>(answer: (scope: Scope) => Promise<T>, slotsForMs = requestRunMs): Promise<T> =>
      open(answer, 'stored', requestRunMs, Math.min(slotsForMs, requestRunMs)),
    hasFreeSlot: () => slots.taken() < concurrency && !isPaused && !isClosing,
    isIdle: () => requests.size === 0,
    isPaused: () => isPaused,
    isClosing: () => isClosing,
    /** Whether `close` is in progress and will still wait for a new request. */
    isDraining: () => isDraining,
    pause(): void {
      isPaused = true;
      refuseWaiting();
    },
    resume(): void {
      isPaused = false;
    },
    /**
     * Stops starting work and waits for open requests. Their signals abort after `timeoutMs`, and
     * a second later the requests that are still open fail, so that the server can close.
     * @param arriving the ends of requests whose bodies are still being read
     * @returns the number of those abandoned requests
     */
    async close(timeoutMs: number, arriving: readonly Promise<unknown>[] = []): Promise<number> {
      isClosing = true;
      isDraining = true;
      refuseWaiting();
      await endedWithin(timeoutMs, arriving);
      isDraining = false;
      for (const { stop } of requests.values())
        stop.abort(
          new ShutdownError(`the receiver is closing, and its ${timeoutMs} ms timeout has expired`),
        );
      await endedWithin(stopMs);
      // A read on a terminated Firestore client never settles, so these might never end.
      for (const { reject } of requests.values())
        reject(new ToolkitError('SERVICE_UNAVAILABLE', 'the receiver has closed'));
      return requests.size;
    },
  };
}
