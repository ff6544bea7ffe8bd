import { ShutdownError, type SlotSharing } from '../../core/delivery.ts';
import { ToolkitError } from '../../core/errors.ts';
import type { Clock } from '../../core/ports.ts';
import { requestRunMs, waitAtMost } from '../../core/time.ts';
import type { Scope } from '../../execution/scheduling/due-source.ts';
import { createPullGate, type Pace } from './pull-pace.ts';

export type PushSlots = ReturnType<typeof createPushSlots>;

/** How long a handler has to stop once its signal has aborted. */
const stopMs = 1_000;

type Waiting = Set<(hasSlot: boolean) => void>;

type OpenRequest = { readonly stop: AbortController; readonly reject: (error: Error) => void };

/**
 * Limits how much work the requests of one push subscription do at once. No work outlives its
 * request, after which the process may have no CPU, unless `close` abandons the work. While both
 * pushes and stored work wait, they get the free slots alternately.
 * @param during wraps each request
 */
export function createPushSlots(
  concurrency: number,
  clock: Clock,
  pace?: Pace,
  during = <T>(request: Promise<T>) => request,
) {
  const pushes: Waiting = new Set();
  const passes: Waiting = new Set();
  /** Work that has left its slot until something else is ready. */
  const away: Waiting = new Set();
  let isTurnOfPass = false;
  const requests = new Map<Promise<unknown>, OpenRequest>();
  let taken = 0;
  let isPaused = false;
  let isClosing = false;
  let isDraining = false;

  const refuseWaiting = () => {
    for (const admit of [...pushes, ...passes, ...away]) admit(false);
    admission?.watch(false);
  };

  const admitWaiting = () => {
    while (taken < concurrency) {
      const waiting = pushes.size === 0 || (isTurnOfPass && passes.size > 0) ? passes : pushes;
      const [admit] = waiting;
      if (!admit || admission?.admits(taken) === false) break;
      isTurnOfPass = waiting === pushes;
      taken += 1;
      admit(true);
    }
    admission?.watch(pushes.size + passes.size > 0);
  };
  // A request waits for the rate here, before it has a lease or a transaction.
  const admission = pace && createPullGate(pace, clock, admitWaiting);

  /** @returns whether the caller got a slot, or `ready` has resolved */
  const enter = (waiting: Waiting, waitMs: number, ready?: Promise<unknown>): Promise<boolean> =>
    new Promise((resolve) => {
      const admit = (hasSlot: boolean) => {
        waiting.delete(admit);
        cancel();
        resolve(hasSlot);
      };
      const cancel = clock.after(waitMs, () => admit(false));
      waiting.add(admit);
      void ready?.then(() => admit(true));
      admitWaiting();
    });

  const endedWithin = (timeoutMs: number, others: readonly Promise<unknown>[] = []) =>
    waitAtMost(clock, timeoutMs, Promise.allSettled([...requests.keys(), ...others]));

  const open = <T>(
    answer: (scope: Scope) => Promise<T>,
    waiting: Waiting,
    runMs: number,
    slotsForMs = runMs,
  ): Promise<T> => {
    const stop = new AbortController();
    const openedAtMs = clock.monotonicMs();
    const started = new Set<Promise<void>>();
    let isAnswered = false;
    const mayBegin = () =>
      !isAnswered && !isPaused && !isClosing && clock.monotonicMs() < openedAtMs + runMs;
    let held = 0;
    const slotSharing: SlotSharing = {
      // Stored work does not yield to a pass, which would claim records that another instance can run.
      isWanted: () =>
        held > 0 && (pushes.size > 0 || (waiting === pushes && passes.size > 0)) && mayBegin(),
      async yield() {
        taken -= 1;
        const hasSlot = await enter(waiting, openedAtMs + runMs - clock.monotonicMs());
        // `placed` releases a slot in either case.
        if (!hasSlot) taken += 1;
        return hasSlot;
      },
      async leaveUntil(ready) {
        if (held === 0 || !mayBegin()) return false;
        const leftMs = () => openedAtMs + runMs - clock.monotonicMs();
        taken -= 1;
        const isReady = await enter(away, leftMs(), ready);
        const hasSlot = isReady && mayBegin() && (await enter(waiting, leftMs()));
        if (!hasSlot) taken += 1;
        return hasSlot;
      },
    };
    const placed = async (work: () => Promise<unknown>) => {
      const leftMs = openedAtMs + slotsForMs - clock.monotonicMs();
      if (!mayBegin() || leftMs <= 0 || !(await enter(waiting, leftMs))) return;
      held += 1;
      try {
        await work();
      } finally {
        held -= 1;
        taken -= 1;
        admitWaiting();
      }
    };
    const inPlace: Scope['inPlace'] = (work) => {
      const running = placed(work).finally(() => started.delete(running));
      started.add(running);
      return running;
    };
    const run = async () => {
      try {
        return await answer({ signal: stop.signal, inPlace, slotSharing, mayBegin });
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
     * @throws the error of `answer`; SERVICE_UNAVAILABLE if `close` abandons the request
     */
    inRequest: <T>(answer: (scope: Scope) => Promise<T>, waitedMs = 0): Promise<T> =>
      open(answer, pushes, requestRunMs - waitedMs),
    /**
     * Like `inRequest`, for stored work.
     * @param slotsForMs for how long the request gets further slots
     */
    inPass: <T>(answer: (scope: Scope) => Promise<T>, slotsForMs = requestRunMs): Promise<T> =>
      open(answer, passes, requestRunMs, Math.min(slotsForMs, requestRunMs)),
    hasFreeSlot: () => taken < concurrency && !isPaused && !isClosing,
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
