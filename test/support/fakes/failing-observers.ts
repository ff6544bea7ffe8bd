import type { Log, Meter } from '../../../src/shared/core/ports.ts';

const error = () => new Error('observer is down');

/** The two ways in which a method fails. Vitest fails a run that leaves a rejection unhandled. */
export const failures = {
  throws: (): never => {
    throw error();
  },
  rejects: () => Promise.reject(error()) as never,
};

/** A logger and a meter whose every method calls `fail`. */
export const failingObservers = (fail: () => never): { log: Log; meter: Meter } => ({
  log: { debug: fail, info: fail, warn: fail, error: fail },
  meter: { record: fail, observe: fail },
});
