import { type Fault, heldStep, leaseMs, type Scenario } from '../case.ts';
import { workerCount } from '../load-scenario.ts';
import { printStall } from '../summary.ts';
import { advanceUntil, finish } from './progress.ts';
import { openTrial, type Report, type Trial } from './trial.ts';
import type { Worker } from './worker-process.ts';
import type { World } from './world.ts';

/** The workers that compete for one trial on Postgres. */
export type Fleet = {
  readonly trial: Trial;
  /** A successor takes the place of a killed worker. */
  readonly workers: readonly Worker[];
  /** Completes a fault whose step the victim has reached. A cut needs nothing more. */
  inject(victim: Worker, fault: Fault): Promise<void>;
};

/**
 * Starts the workers, runs `meetFaults`, and then lets the workers finish.
 * @throws Error after a timeout or the crash of a worker, once it has printed the store's state
 */
export async function runFleet(
  world: World,
  scenario: Scenario,
  meetFaults: (fleet: Fleet) => Promise<void>,
): Promise<Report> {
  const trial = await openTrial(world, { scenario, store: 'postgres' });
  const { id } = trial;
  const cluster = await world.postgres();

  const workers: Worker[] = [];
  const start = async (index: number) => {
    const worker = await world.startWorker();
    // In the smaller pools, handlers wait for connections.
    await trial.openIn(worker, 4 * 2 ** index);
    await worker.call('publish', id, index, workerCount);
    workers[index] = worker;
  };

  const inject: Fleet['inject'] = async (victim, { kind, step }) => {
    const resume = () => victim.call('resume', id);
    if (kind === 'kill') {
      await victim.kill();
      await start(workers.indexOf(victim));
    } else if (kind === 'freeze' || kind === 'partition') {
      await world.without(victim, kind, () =>
        advanceUntil(world, [trial], (_, elapsedMs) => elapsedMs > 1.5 * leaseMs),
      );
      await resume();
    } else if (kind === 'server kill') {
      // Any other step races with the crash, but a held run must not commit first.
      if (step !== heldStep) await resume();
      await cluster.crash();
      await resume();
    } else if (kind === 'failover') {
      const port = await cluster.failOver(() => resume().then(() => world.untilIdle()));
      for (const worker of workers) await worker.call('redirect', id, port);
    }
  };

  try {
    for (let index = 0; index < workerCount; index++) await start(index);
    await meetFaults({ trial, workers, inject });
    const [report] = await finish(world, [trial]);
    return report as Report;
  } catch (error) {
    printStall(id, await trial.recordStall());
    throw error;
  } finally {
    await Promise.all(workers.map((worker) => worker.kill()));
    world.emulator.faults.replace([]);
  }
}
