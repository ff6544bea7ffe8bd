import type { Clock, System } from '../../../src/shared/core/ports.ts';
import type { Library } from '../toolkit/library.ts';
import type { Dice } from './random.ts';
import type { VirtualTime } from './virtual-time.ts';

/** The probability of each fault in a call from a machine to a service. */
export type CallTrouble = {
  /** The call never reaches the service. */
  readonly refused: number;
  /** The call is applied, but the caller gets an error. */
  readonly lost: number;
  /** The caller gets an error, and the call is applied much later. */
  readonly late: number;
  /** The call takes seconds. */
  readonly slow: number;
  /** The machine freezes before it receives the response. */
  readonly frozen: number;
};

/** `arrivesAtMs` is when the call reaches its service, or is refused. */
type Call = { readonly what: string; readonly atMs: number; readonly arrivesAtMs: number };

export type Machine = {
  readonly name: string;
  readonly library: Library;
  readonly system: System;
  /** Random numbers for one part of the machine, which leave all its other draws as they are. */
  diceOf(part: string): Dice;
  isAlive(): boolean;
  /** Alive and not frozen. */
  isRunning(): boolean;
  /** Resolves when the machine is killed. */
  readonly killed: Promise<undefined>;
  /** The times at which the machine was stopped, temporarily or permanently. */
  readonly stops: readonly number[];
  /** When each of its freezes ends. */
  readonly thaws: readonly number[];
  /** The machine's failed or slow calls. */
  readonly badCalls: readonly Call[];
  /** Its writes to Firestore and Redis, each of which names its records. */
  readonly writes: readonly Call[];
  /** The number of its program's pending timers. Each timer keeps its work in memory. */
  timers(): number;
  kill(): void;
  /**
   * Ends a process that has answered all its requests. This does not count as a stop, so it excuses
   * no repeated effect.
   */
  exit(): void;
  /** Takes the CPU away until `resume`. This counts as a stop only if a request is still open. */
  suspend(isRequestOpen: boolean): void;
  /** Ends a suspension. Events that became due meanwhile run at once. */
  resume(): void;
  /**
   * Runs nothing on the machine until `untilMs`. Events that became due meanwhile run directly
   * afterwards.
   */
  freeze(untilMs: number): void;
  /** Runs a function on this machine as soon as the machine is able to. */
  here(run: () => void): void;
  /**
   * Applies an operation at a service, and returns the result. `failure` is the error for a call
   * that gets no response.
   */
  call<T>(what: string, apply: () => T | Promise<T>, failure?: () => Error): Promise<T>;
  /**
   * Wraps a service, so that each method becomes a call of this machine. Each version of the
   * library recognizes only its own error class.
   */
  reach<Port extends object>(port: Port, code: 'STORE_UNAVAILABLE' | 'SERVICE_UNAVAILABLE'): Port;
};

export type MachineParts = {
  readonly name: string;
  readonly library: Library;
  readonly time: VirtualTime;
  readonly dice: Dice;
  /** By default, every part of the machine draws from `dice`. */
  readonly diceOf?: Machine['diceOf'];
  /** How far the machine's clock is ahead. */
  readonly skewMs: number;
  readonly trouble: () => CallTrouble;
  /** During an outage, the services refuse the calls of all machines. */
  readonly isDown: () => boolean;
  readonly tell: (text: () => string) => void;
};

/** The longest time until a call that its caller has abandoned is applied. */
export const lateMs = 90_000;
/**
 * A turn of the event loop takes as long as in a busy process, so that requests often share a call.
 */
const turnMs = 8;
/** A timer that is younger than this may be the timeout of a periodic call in flight. */
const callMs = 50;
const lateInOutage = 0.3;
const longestFreezeMs = 150_000;

const ends = {
  refused: 'does not arrive',
  lost: 'is done, and its answer is lost',
  late: 'is given up, and done later',
  slow: 'takes seconds',
} as const;

/** The error that Google's clients throw when a service gives no response. */
export const unavailable = () =>
  Object.assign(new Error('14 UNAVAILABLE: no answer'), { code: 14 });

export function createMachine({
  name,
  library,
  time,
  dice,
  diceOf = () => dice,
  skewMs,
  trouble,
  isDown,
  tell,
}: MachineParts): Machine {
  const bootedAtMs = time.nowMs();
  let isDead = false;
  let frozenUntilMs = 0;
  const stops: number[] = [];
  const thaws: number[] = [];
  const badCalls: Call[] = [];
  const writes: Call[] = [];
  /** The pending timers, with the time at which each was set. */
  const timers = new Map<() => void, number>();
  const killed = Promise.withResolvers<undefined>();
  let ids = 0;
  let suspension: { readonly isStop: boolean; readonly due: Set<() => void> } | undefined;

  /**
   * Runs a function on this machine at a given time, or when the machine thaws. A dead machine runs
   * nothing.
   */
  const at = (atMs: number, run: () => void): (() => void) => {
    let cancel = time.at(atMs, () => {
      if (isDead) return;
      if (time.nowMs() < frozenUntilMs) cancel = at(frozenUntilMs, run);
      else if (suspension) {
        const { due } = suspension;
        const resumed = () => (cancel = at(time.nowMs(), run));
        due.add(resumed);
        cancel = () => void due.delete(resumed);
      } else run();
    });
    return () => cancel();
  };
  const clock: Clock = {
    nowMs: () => time.nowMs() + skewMs,
    monotonicMs: () => time.nowMs() - bootedAtMs,
    after(delayMs, run) {
      const cancel = at(time.nowMs() + delayMs, () => {
        timers.delete(cancel);
        run();
      });
      timers.set(cancel, time.nowMs());
      return () => {
        timers.delete(cancel);
        cancel();
      };
    },
    afterTurn: (run) => void at(Math.ceil(time.nowMs() / turnMs) * turnMs, run),
  };

  const freeze = (untilMs: number) => {
    tell(() => `${name} is frozen for ${untilMs - time.nowMs()} ms`);
    frozenUntilMs = Math.max(frozenUntilMs, untilMs);
    stops.push(time.nowMs());
    thaws.push(frozenUntilMs);
  };

  const exit = () => {
    isDead = true;
    killed.resolve(undefined);
  };

  const endOf = (): 'answered' | 'refused' | 'lost' | 'late' | 'slow' => {
    const { refused, lost, late, slow, frozen } = trouble();
    // A call that was sent as a service went down may be applied after the outage.
    if (isDown()) return dice.strikes('late', lateInOutage) ? 'late' : 'refused';
    if (dice.strikes('refused', refused)) return 'refused';
    if (dice.strikes('lost', lost)) return 'lost';
    if (dice.strikes('late', late)) return 'late';
    if (dice.strikes('frozen', frozen)) freeze(time.nowMs() + dice.below(longestFreezeMs));
    return dice.strikes('slow', slow) ? 'slow' : 'answered';
  };

  const call = <T>(
    what: string,
    apply: () => T | Promise<T>,
    failure: () => Error = unavailable,
  ): Promise<T> =>
    new Promise((resolve, reject) => {
      const end = endOf();
      const record = { what, atMs: time.nowMs(), arrivesAtMs: time.nowMs() };
      if (what.startsWith('the ')) writes.push(record);
      if (end !== 'answered') {
        badCalls.push(record);
        tell(() => `${name}: ${what} ${ends[end]}`);
      }
      const answer = (tell: () => void) => void at(time.nowMs() + 1 + dice.below(10), tell);
      if (end === 'refused') return answer(() => reject(failure()));
      const toMs =
        end === 'late'
          ? dice.below(lateMs)
          : end === 'slow'
            ? dice.below(9_000)
            : 1 + dice.below(10);
      if (end === 'late') answer(() => reject(failure()));
      record.arrivesAtMs += toMs;
      time.at(record.arrivesAtMs, () => {
        // A synchronous exception also counts as a response.
        const done = (async () => apply())();
        if (end === 'lost' || end === 'late') {
          const lost = () => end === 'lost' && answer(() => reject(failure()));
          void done.then(lost, lost);
          return;
        }
        done.then(
          (value) => answer(() => resolve(value)),
          (error: unknown) => answer(() => reject(error)),
        );
      });
    });

  return {
    name,
    library,
    system: { clock, randomId: () => `${name}-${++ids}`, random: () => dice.next() },
    diceOf,
    isAlive: () => !isDead,
    isRunning: () => !isDead && time.nowMs() >= frozenUntilMs,
    killed: killed.promise,
    stops,
    thaws,
    badCalls,
    writes,
    timers: () => [...timers.values()].filter((setAtMs) => time.nowMs() - setAtMs >= callMs).length,
    kill() {
      exit();
      stops.push(time.nowMs());
    },
    exit,
    suspend(isRequestOpen) {
      if (suspension) return;
      suspension = { isStop: isRequestOpen, due: new Set() };
      if (isRequestOpen) stops.push(time.nowMs());
    },
    resume() {
      if (suspension?.isStop) thaws.push(time.nowMs());
      for (const resumed of suspension?.due ?? []) resumed();
      suspension = undefined;
    },
    freeze,
    here: (run) => void at(time.nowMs() + 1 + dice.below(10), run),
    call,
    reach<Port extends object>(
      port: Port,
      code: 'STORE_UNAVAILABLE' | 'SERVICE_UNAVAILABLE',
    ): Port {
      const failure = () => new library.ToolkitError(code, 'no answer');
      const calls = Object.entries(port).map(([name, member]: [string, unknown]) => [
        name,
        typeof member === 'function'
          ? (...args: unknown[]) =>
              call(
                name === 'put' ? `the write of ${args[0]}` : `a call of ${name}`,
                () => Reflect.apply(member, port, args),
                failure,
              )
          : member,
      ]);
      return Object.fromEntries(calls) as Port;
    },
  };
}
