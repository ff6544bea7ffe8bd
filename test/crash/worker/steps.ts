import { type Cut, type Fault, isCut } from '../case.ts';
import type { Journal } from '../journal.ts';
import { beginRequest, clock } from './time.ts';

export type Steps = ReturnType<typeof createSteps>;
type CutConnection = (how: Cut) => void;

/**
 * A step is the moment before or after something changes outside the process. At the step of a
 * fault the case stops: no request leaves and no response arrives, until the driver kills the
 * process or resumes the case. Reads wait too, but have no name, because they change nothing.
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
    /** Sends a request between two steps. */
    async around<T>(name: string | undefined, send: () => Promise<T>, cut?: CutConnection) {
      await pass(name && `before ${name}`, cut);
      try {
        return await send().finally(beginRequest());
      } finally {
        await pass(name && `after ${name}`);
      }
    },
    /** Call it after the startup, whose requests are not steps. */
    begin(): void {
      hasBegun = true;
    },
    hasBegun: () => hasBegun,
    isStopped: () => stop !== undefined,
    arm: (fault: Fault) => void armed.add({ fault, left: fault.count }),
    /** Also cancels a stop that the case has not reached. */
    resume(): void {
      for (const trap of armed) if (!isCut(trap.fault.kind)) armed.delete(trap);
      stop?.resolve();
      stop = undefined;
    },
  };
}
