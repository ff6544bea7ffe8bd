import { minute } from '../scenarios/basic/plan.ts';
import type { Stage } from './environment.ts';
import type { Machine } from './machine.ts';

/**
 * Asks one of several processes to do some work, and retries after a failure or a minute without a
 * response, until the work succeeds.
 */
export async function untilDone<Process extends { readonly machine: Machine }, T>(
  { diceOf, time }: Stage,
  name: string,
  processes: () => readonly Process[],
  work: (process: Process) => Promise<T>,
): Promise<T> {
  const dice = diceOf(name);
  for (;;) {
    const alive = processes().filter(({ machine }) => machine.isAlive());
    const asked = alive[dice.below(alive.length)];
    const [end] =
      (asked && (await Promise.race([Promise.allSettled([work(asked)]), time.pause(minute)]))) ??
      [];
    if (end?.status === 'fulfilled') return end.value;
    await time.pause(1_000 + dice.below(2_000));
  }
}
