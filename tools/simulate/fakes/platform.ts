import { textOf } from '../../../src/shared/core/errors.ts';
import { pause } from '../../../src/shared/core/time.ts';
import type { Stage } from '../engine/environment.ts';
import { minute, startMs } from '../scenarios/basic/plan.ts';
import type { Program } from '../scenarios/basic/process.ts';
import type { Host } from '../toolkit/ports.ts';

const restartAfterMs = 1_000;

/** Repeats a start that fails, as Cloud Run and App Engine do. */
export async function untilStarted<T>(
  { machine, ports }: Host,
  what: string,
  start: () => Promise<T>,
): Promise<T> {
  for (; ; await pause(machine.system.clock, restartAfterMs)) {
    try {
      return await start();
    } catch (error) {
      ports.log.warn({ reason: textOf(error) }, `${what} does not start`);
    }
  }
}

/**
 * Cloud Scheduler, as Terraform sets it up: each minute it posts to each path of one instance of
 * a function, and ignores the answer.
 */
export function startSchedule(
  { time, diceOf }: Stage,
  programs: readonly Pick<Program, 'machine' | 'post'>[],
): void {
  const dice = diceOf('schedule');
  const post = (path: string) => {
    const instances = programs.filter(({ machine, post }) => post && machine.isAlive());
    const instance = instances[dice.below(instances.length)];
    instance?.machine.here(() => void instance.post?.(path).catch(() => {}));
  };
  const tick = () => {
    post('/relay');
    post('/sweep');
    time.at(time.nowMs() + minute, tick);
  };
  // Ticks are offset from the whole minutes, at which a run counts the timers of idle processes.
  time.at(startMs + minute / 2, tick);
}
