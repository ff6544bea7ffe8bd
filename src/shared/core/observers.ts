import { textOf } from './errors.ts';
import type { Log, Meter } from './ports.ts';
import { createStackFilter } from './repeated-stacks.ts';
import { system } from './time.ts';

// A user's logger, meter and tracer only observe, so their errors must not reach the code that
// calls them. Each is wrapped once, where the toolkit accepts it.

/** Calls an observer, and catches its error or rejection. @returns `undefined` if the call threw */
export type Guard = <T>(call: () => T) => T | undefined;

/** @param log receives the observer's first error; without a log, standard error does */
export function createGuard(observer: 'logger' | 'meter' | 'tracer', log?: Log): Guard {
  const text = `the ${observer} failed; messages are not affected, and its later errors are not reported`;
  let hasReported = false;
  const report = (error: unknown): void => {
    if (hasReported) return;
    hasReported = true;
    try {
      if (log) guardedLog(log).warn({ reason: textOf(error) }, text);
      // Not a process warning: many programs pass those to the logger that has just failed.
      else console.error(`pubsub-toolkit: ${text}: ${textOf(error)}`);
    } catch {
      // The console may also be redirected to that logger.
    }
  };
  return (call) => {
    try {
      const result = call();
      if (isThenable(result)) result.then(() => {}, report);
      return result;
    } catch (error) {
      report(error);
      return undefined;
    }
  };
}

const isThenable = (value: unknown): value is PromiseLike<unknown> =>
  typeof (value as Partial<PromiseLike<unknown>> | undefined)?.then === 'function';

/** Gives each observer a single wrapper, however many factories it passes through. */
function wrapOnce<T extends object>(wrappers: WeakMap<T, T>, observer: T, wrap: () => T): T {
  // A JavaScript caller may leave out an observer that its factory does not check.
  if (Object(observer) !== observer) return observer;
  const wrapper = wrappers.get(observer) ?? wrap();
  wrappers.set(observer, wrapper).set(wrapper, wrapper);
  return wrapper;
}

const guardedLogs = new WeakMap<Log, Log>();
const guardedMeters = new WeakMap<Meter, Meter>();

/** A log whose methods never throw or reject, and which repeats a stack once a minute. */
export const guardedLog = (log: Log): Log =>
  wrapOnce(guardedLogs, log, () => {
    const guard = createGuard('logger');
    const withoutRepeatedStack = createStackFilter(system.clock);
    // Pino replaces its methods when its level changes, so each call looks the method up.
    const at = (level: keyof Log) => (fields: object, text: string) =>
      void guard(() => log[level](withoutRepeatedStack(text, fields), text));
    return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
  });

const guardedMeter = (meter: Meter, log: Log): Meter =>
  wrapOnce(guardedMeters, meter, (): Meter => {
    const guard = createGuard('meter', log);
    return {
      record: (...measurement) => void guard(() => meter.record(...measurement)),
      ...(meter.observe && {
        observe(collect) {
          const stop = guard(() => meter.observe?.(collect));
          return () => void guard(() => stop?.());
        },
      }),
    };
  });

/**
 * A factory's parts, with a log and a meter that never throw or reject. Call it after `checkParts`,
 * because a wrapper hides a missing method.
 */
export function withGuardedObservers<
  Parts extends { readonly log: Log; readonly meter?: Meter | undefined },
>(parts: Parts): Parts {
  const log = guardedLog(parts.log);
  const meter = parts.meter && guardedMeter(parts.meter, log);
  if (log === parts.log && meter === parts.meter) return parts;
  // The parts may be an instance of a class.
  const prototype = Object.getPrototypeOf(parts);
  return Object.setPrototypeOf({ ...parts, log, ...(meter && { meter }) }, prototype);
}
