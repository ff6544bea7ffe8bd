import { isCut, type Scenario } from '../case.ts';
import { loadOf } from '../load-scenario.ts';
import { runFleet } from './fleet.ts';
import { advanceUntil } from './progress.ts';
import type { Report } from './trial.ts';
import type { Worker } from './worker-process.ts';
import type { World } from './world.ts';

/**
 * Runs a random workload on Postgres with several competing workers, and injects one fault after
 * another.
 */
export function runLoad(
  world: World,
  seed: number,
  laps: number,
  numbering: Scenario['numbering'],
): Promise<Report> {
  const { scenario, waves } = loadOf(seed, laps);
  world.emulator.faults.replace([
    { kind: 'duplicate', probability: 0.1 },
    { kind: 'redeliver-after-ack', probability: 0.1 },
    { kind: 'reorder', probability: 0.1, delayMs: 500 },
    { kind: 'answer-lost', rpc: 'Publisher.Publish', probability: 0.02 },
  ]);

  return runFleet(
    world,
    { ...scenario, ...(numbering && { numbering }) },
    async ({ trial, workers, inject }) => {
      const { id, journal } = trial;
      const stops = () => journal.read('fault').filter(({ kind }) => !isCut(kind)).length;
      for (const { victim: index, fault, cuts } of waves) {
        const victim = workers[index] as Worker;
        for (const worker of workers) for (const cut of cuts) await worker.call('arm', id, cut);
        const before = stops();
        await victim.call('arm', id, fault);
        journal.write({ is: 'wave' });
        await advanceUntil(world, [trial], () => stops() > before);
        await inject(victim, fault);
      }
      journal.write({ is: 'wave' });
    },
  );
}
