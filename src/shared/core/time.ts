import { randomBytes } from 'node:crypto';
import { clearImmediate, setImmediate } from 'node:timers';
import { ToolkitError } from './errors.ts';
import type { Clock, System } from './ports.ts';

/**
 * An id is 96 random bits of the process, and a counter. It is short, because every write of a record
 * stores up to three ids.
 */
let processId: string | undefined;
let ids = 0;

/** The real clock and random number source. */
export const system: System = {
  clock: {
    nowMs: () => Date.now(),
    monotonicMs: () => performance.now(),
    after(delayMs, run, options) {
      const timer = setTimeout(run, Math.max(delayMs, 0));
      // In a test with fake or DOM timers, a timer may be a number.
      if (options?.ref === false) timer.unref?.();
      return () => clearTimeout(timer);
    },
    afterTurn(run) {
      const immediate = setImmediate(run);
      if (Object(immediate).constructor.name === 'Immediate') return;
      // A test faked the timers before it imported the toolkit, and may never advance them.
      clearImmediate(immediate);
      void Promise.resolve().then(run);
    },
  },
  randomId() {
    processId ??= BigInt(`0x${randomBytes(12).toString('hex')}`).toString(36);
    return `${processId}-${++ids}`;
  },
  random: () => Math.random(),
};

/**
 * No new work starts in a request older than 30 s, because Cloud Functions ends requests after 60 s
 * by default and freezes running code. Otherwise a long backlog would interrupt and repeat one
 * message every minute. Pull subscribers have no such limit.
 */
export const requestRunMs = 30_000;

/** @returns a function that is true for `requestRunMs` from now */
export function requestTimeLimit(clock: Clock): () => boolean {
  const untilMs = clock.monotonicMs() + requestRunMs;
  return () => clock.monotonicMs() < untilMs;
}

/** Later than any due time, and still a valid timestamp in both databases. */
export const endOfTimeMs = Date.UTC(9_000, 0);

/**
 * Replaces the wall clock with the store's, if available. Timestamps that are compared across
 * machines must come from one clock.
 */
export function withStoreClock(store: { readonly nowMs?: () => number }, system: System): System {
  if (!store.nowMs) return system;
  const { clock } = system;
  return {
    clock: {
      nowMs: store.nowMs.bind(store),
      monotonicMs: () => clock.monotonicMs(),
      after: (...timer) => clock.after(...timer),
    },
    randomId: () => system.randomId(),
    random: () => system.random(),
  };
}

/**
 * For a timer that only watches a handler, which may never end. The write of a result must not use
 * this option, because the process would exit between its retries.
 */
export const untilClose = { ref: 'untilClose' } as const;

function withTimers(base: System, after: Clock['after']): System {
  const { clock } = base;
  return {
    clock: {
      nowMs: () => clock.nowMs(),
      monotonicMs: () => clock.monotonicMs(),
      after,
      ...(clock.afterTurn && { afterTurn: (run) => clock.afterTurn?.(run) }),
    },
    randomId: () => base.randomId(),
    random: () => base.random(),
  };
}

/** Applies `untilClose` to every timer. */
export const withTimersUntilClose = (base: System): System =>
  withTimers(base, (delayMs, run) => base.clock.after(delayMs, run, untilClose));

type Timer = { readonly dueAtMs: number; readonly run: () => void; cancel: () => void };

/**
 * A system whose `untilClose` timers can be unreferenced together, like Node's `timer.unref`.
 * @param hasClosedStore if true after `unref`, new timers of every kind are unreferenced, because
 * they can only retry calls that will never succeed
 */
export function createTimerGroup(
  base: System,
  hasClosedStore = () => false,
): { readonly system: System; unref(): void } {
  const { clock } = base;
  const pending = new Set<Timer>();
  let isReferenced = true;

  const after: Clock['after'] = (delayMs, run, options) => {
    const endsWithClose = options?.ref === 'untilClose';
    if (!isReferenced && (endsWithClose || hasClosedStore()))
      return clock.after(delayMs, run, { ref: false });
    if (!endsWithClose) return clock.after(delayMs, run, options);
    const fire = () => {
      pending.delete(timer);
      run();
    };
    const dueAtMs = clock.monotonicMs() + delayMs;
    const timer: Timer = { dueAtMs, run, cancel: clock.after(delayMs, fire, options) };
    pending.add(timer);
    return () => {
      pending.delete(timer);
      timer.cancel();
    };
  };

  return {
    system: withTimers(base, after),
    /** The timers still fire on time, but no longer keep the process alive. */
    unref() {
      isReferenced = false;
      for (const timer of pending) {
        timer.cancel();
        const leftMs = Math.max(timer.dueAtMs - clock.monotonicMs(), 0);
        timer.cancel = clock.after(leftMs, timer.run, { ref: false });
      }
      pending.clear();
    },
  };
}

export const pause = (clock: Clock, delayMs: number): Promise<void> =>
  new Promise((resolve) => void clock.after(delayMs, resolve));

/** A random delay from 50% to 100% of `delayMs`, so that competing callers do not collide again. */
export const jittered = (system: Pick<System, 'random'>, delayMs: number): number =>
  delayMs * (0.5 + system.random() / 2);

/**
 * Applies a timeout to a promise. The work is not cancelled, so its outcome is unknown after a
 * timeout.
 * @throws the given code
 */
export function withTimeout<T>(
  clock: Clock,
  timeoutMs: number,
  what: string,
  work: Promise<T>,
  code: 'STORE_UNAVAILABLE' | 'SERVICE_UNAVAILABLE' = 'STORE_UNAVAILABLE',
): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    const cancel = clock.after(timeoutMs, () =>
      reject(new ToolkitError(code, `${what} gave no answer within ${Math.round(timeoutMs)} ms`)),
    );
    Promise.resolve(work).then(
      (value) => {
        cancel();
        resolve(value);
      },
      (error: unknown) => {
        cancel();
        reject(error);
      },
    );
  });
}

/** Waits until the work has ended or the time is up. It never rejects. */
export const waitAtMost = (
  clock: Clock,
  timeoutMs: number,
  work: Promise<unknown>,
): Promise<unknown> => withTimeout(clock, timeoutMs, 'the work', work).catch(() => {});

/**
 * Wraps a store so that calls fail with STORE_UNAVAILABLE after a timeout, without being cancelled.
 * `get` and `put` are exempt, because `settledGet` and `settledPut` have their own timeouts.
 */
export function withStoreTimeouts<S extends object>(store: S, clock: Clock, timeoutMs: number): S {
  const timed = <T>(name: PropertyKey, work: Promise<T>) =>
    withTimeout(clock, timeoutMs, String(name), work);
  async function* eachTimed(name: PropertyKey, items: AsyncIterable<unknown>) {
    const iterator = items[Symbol.asyncIterator]();
    for (;;) {
      const next = await timed(name, iterator.next());
      if (next.done) return;
      yield next.value;
    }
  }
  // The target is an empty object, because a proxy cannot override the properties of a frozen one.
  return new Proxy({} as S, {
    get(_, name) {
      const member: unknown = Reflect.get(store, name);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]) => {
        // Call on the original store, because private fields require the original `this`.
        const answer: unknown = Reflect.apply(member, store, args);
        if (name === 'get' || name === 'put') return answer;
        // A custom store may return a non-native promise.
        if (typeof Object(answer).then === 'function') return timed(name, Promise.resolve(answer));
        return Symbol.asyncIterator in Object(answer) ? eachTimed(name, Object(answer)) : answer;
      };
    },
  });
}

/**
 * Processes up to `most` items concurrently. Starts no more after a failure or once `mayContinue`
 * returns false.
 * @param resumeBelow once `most` are running, the next starts when fewer than this are
 * @throws the first error
 */
export async function forEachConcurrently<T>(
  most: number,
  items: AsyncIterable<T> | Iterable<T>,
  work: (item: T) => Promise<void>,
  mayContinue = () => true,
  resumeBelow = most,
): Promise<void> {
  const atWork = new Set<Promise<void>>();
  const failures: unknown[] = [];
  for await (const item of items) {
    if (failures.length > 0 || !mayContinue()) break;
    // Catch immediately: a rejection while the loop awaits the next item would be unhandled and end
    // the process.
    const one = work(item)
      .catch((error: unknown) => void failures.push(error))
      .finally(() => atWork.delete(one));
    atWork.add(one);
    if (atWork.size >= most) while (atWork.size >= resumeBelow) await Promise.race(atWork);
  }
  await Promise.all(atWork);
  if (failures.length > 0) throw failures[0];
}

/** Calls `work` once all pending promise callbacks have run, and before any I/O or timer. */
export const afterMicrotasks = (work: () => void): void =>
  queueMicrotask(() => process.nextTick(work));

/**
 * Lets the messages whose responses arrive in one turn of the event loop continue together. They then
 * take each step one after another, which needs less CPU time than taking all steps for each message.
 * The wait ends with the turn, so a single message is not delayed.
 */
export function createTurnBarrier(clock: Clock): () => Promise<void> | undefined {
  let turnEnded: Promise<void> | undefined;
  return () => {
    if (!clock.afterTurn || turnEnded) return turnEnded;
    const { promise, resolve } = Promise.withResolvers<void>();
    turnEnded = promise;
    clock.afterTurn(() => {
      turnEnded = undefined;
      resolve();
    });
    return promise;
  };
}

/** A stream or queue keeps its slot for at least this long, because passing a slot on costs writes. */
export const turnMs = 1_000;
