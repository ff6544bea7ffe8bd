import { randomUUID } from 'node:crypto';
import { clearImmediate, setImmediate } from 'node:timers';
import { ToolkitError } from './errors.ts';
import type { Clock, System } from './ports.ts';

/** Each process has a prefix of its own, from its first id on: a count behind it is as unique as another UUID, and costs less. */
let processId: string | undefined;
let ids = 0;

/** The machine's own time and chance. */
export const system: System = {
  clock: {
    nowMs: () => Date.now(),
    monotonicMs: () => performance.now(),
    after(delayMs, run) {
      const timer = setTimeout(run, delayMs);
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
    processId ??= randomUUID();
    return `${processId}-${++ids}`;
  },
  random: () => Math.random(),
};

/**
 * Cloud Functions ends a request after 60 s by default and freezes what still runs, so nothing new is begun for a request that is 30 s old.
 * Without that a long backlog had a number repeated each minute. A pull has no such end.
 */
export const requestRunMs = 30_000;

/**
 * The machine's own time and chance, but for the wall clock, which is the store's where that tells it: an instant that one machine writes and another
 * compares must be of one clock.
 */
export function inTimeOf({ nowMs }: { readonly nowMs?: () => number }, system: System): System {
  if (!nowMs) return system;
  const { clock } = system;
  return {
    clock: { nowMs, monotonicMs: () => clock.monotonicMs(), after: (delayMs, run) => clock.after(delayMs, run) },
    randomId: () => system.randomId(),
    random: () => system.random(),
  };
}

export const pause = (clock: Clock, delayMs: number): Promise<void> => new Promise((resolve) => void clock.after(delayMs, resolve));

/** Between half of the delay and all of it, so that two losers of one race do not meet again. */
export const jittered = (system: Pick<System, 'random'>, delayMs: number): number => delayMs * (0.5 + system.random() / 2);

/**
 * The work, or an error once the time is over; the work itself goes on and its outcome stays unknown.
 * @throws the code given
 */
export function within<T>(
  clock: Clock,
  timeoutMs: number,
  code: 'STORE_UNAVAILABLE' | 'SERVICE_UNAVAILABLE',
  what: string,
  work: Promise<T>,
): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    const cancel = clock.after(timeoutMs, () =>
      reject(new ToolkitError(code, `${what} gave no answer within ${Math.round(timeoutMs)} ms`)),
    );
    Promise.resolve(work).finally(cancel).then(resolve, reject);
  });
}

/** Each item of a store's, or an error where one is not there in time. */
export async function* eachWithin<T>(clock: Clock, timeoutMs: number, what: string, items: AsyncIterable<T>): AsyncGenerator<T, void> {
  const iterator = items[Symbol.asyncIterator]();
  for (;;) {
    const next = await within(clock, timeoutMs, 'STORE_UNAVAILABLE', what, iterator.next());
    if (next.done) return;
    yield next.value;
  }
}

/**
 * A store each of whose calls fails with STORE_UNAVAILABLE where it has no answer in time; the call itself goes on. `get` and `put` are given as much
 * time as they take: `settledGet` and `settledPut` give them a time of their own.
 */
export function timed<S extends object>(store: S, clock: Clock, timeoutMs: number): S {
  // Around an empty object: of a frozen one a proxy may show nothing but what is there.
  return new Proxy({} as S, {
    get(_, name) {
      const member: unknown = Reflect.get(store, name);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]) => {
        // On the store itself: a class with private fields takes no other `this`.
        const answer: unknown = Reflect.apply(member, store, args);
        if (name === 'get' || name === 'put') return answer;
        // A store of the user's may answer with a promise of another library.
        if (typeof Object(answer).then === 'function')
          return within(clock, timeoutMs, 'STORE_UNAVAILABLE', String(name), Promise.resolve(answer));
        const isList = Symbol.asyncIterator in Object(answer);
        return isList ? eachWithin(clock, timeoutMs, String(name), answer as AsyncIterable<unknown>) : answer;
      };
    },
  });
}

/** Works on all items, on up to `most` at a time; begins no more once `mayContinue` says no, or one has failed. @throws what the first one threw */
export async function atOnce<T>(
  most: number,
  items: AsyncIterable<T> | Iterable<T>,
  work: (item: T) => Promise<void>,
  mayContinue: () => boolean,
): Promise<void> {
  const atWork = new Set<Promise<void>>();
  const failures: unknown[] = [];
  for await (const item of items) {
    if (failures.length > 0 || !mayContinue()) break;
    // Nobody may be waiting when it fails, but for the next item, and Node would end the process.
    const one = work(item)
      .catch((error: unknown) => void failures.push(error))
      .finally(() => atWork.delete(one));
    atWork.add(one);
    if (atWork.size >= most) await Promise.race(atWork);
  }
  await Promise.all(atWork);
  if (failures.length > 0) throw failures[0];
}
