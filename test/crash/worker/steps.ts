import { type Cut, type Fault, isCut } from '../case.ts';
import type { Journal } from '../journal.ts';
import { beginRequest, clock } from './time.ts';

export type Steps = ReturnType<typeof createSteps>;
type CutConnection = (how: Cut) => void;

/**
 * Tracks the fault injection points ("steps") of a test case. A step is the moment before or after
 * something changes outside the process. At the step of a fault the test case stops: no request
 * leaves and no response arrives, until the process is killed or the case is resumed. Reads wait
 * too, but are not steps, because they change nothing.
 */
export function createSteps(journal: Journal, worker: string) {
  const armed = new Set<{ readonly fault: Fault; left: number }>();
  let stop: PromiseWithResolvers<void> | undefined;
  let hasBegun = false;

  function reach(step: string, cut?: CutConnection): void {
    journal.write({ is: 'step', worker, step });
    for (const trap of armed) {
      const { fault } = trap;
      const applies = (fault.step ?? step) === step && (cut || !isCut(fault.kind));
      if (!applies || --trap.left > 0) continue;
      armed.delete(trap);
      journal.write({ is: 'fault', ...fault, step, worker, atMs: clock.nowMs() });
      if (isCut(fault.kind)) cut?.(fault.kind);
      else stop ??= Promise.withResolvers();
    }
  }

  async function pass(step?: string, cut?: CutConnection): Promise<void> {
    if (step && hasBegun && !stop) reach(step, cut);
    await stop?.promise;
  }

  return {
    pass,
    /** Sends a request, with a fault injection point before it and another after it. */
    async around<T>(name: string | undefined, send: () => Promise<T>, cut?: CutConnection) {
      await pass(name && `before ${name}`, cut);
      try {
        return await send().finally(beginRequest());
      } finally {
        await pass(name && `after ${name}`);
      }
    },
    /**
     * Enables fault injection. Call this after startup, so that no fault hits a startup request.
     */
    begin(): void {
      hasBegun = true;
    },
    hasBegun: () => hasBegun,
    isStopped: () => stop !== undefined,
    arm: (fault: Fault) => void armed.add({ fault, left: fault.count }),
    /** Resumes the test case, and cancels any planned stop that it has not reached yet. */
    resume(): void {
      for (const trap of armed) if (!isCut(trap.fault.kind)) armed.delete(trap);
      stop?.resolve();
      stop = undefined;
    },
  };
}
