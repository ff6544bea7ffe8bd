import { type Fault, heldStep, leaseMs, type Scenario } from '../case.ts';
import { workerCount } from '../load-scenario.ts';
import { printStall } from '../summary.ts';
import { advanceUntil, finish } from './progress.ts';
import { openTrial, type Report, type Trial } from './trial.ts';
import type { Worker } from './worker-process.ts';
import type { World } from './world.ts';

/** The worker processes that compete for the messages of one test run on Postgres. */
export type Fleet = {
  readonly trial: Trial;
  /** The current workers. A killed worker is replaced by a new one in this list. */
  readonly workers: readonly Worker[];
  /**
   * Carries out a fault once `victim` has stopped at the fault's injection point. A connection
   * fault needs no action here.
   */
  inject(victim: Worker, fault: Fault): Promise<void>;
};

/**
 * Starts the workers, runs `meetFaults`, and then lets the workers finish.
 * @throws Error after a timeout or an unplanned worker crash. The store's state is printed first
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
      // Usually the worker resumes first, to race with the server's crash. A handler that is paused
      // just before COMMIT resumes only afterwards, so that it cannot commit first.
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
