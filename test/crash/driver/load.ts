import { isCut, leaseMs } from '../case.ts';
import { loadOf, workerCount } from '../load-scenario.ts';
import { advanceUntil, finish } from './progress.ts';
import { openTrial, type Report } from './trial.ts';
import type { Worker } from './worker-process.ts';
import type { World } from './world.ts';

/** Several workers compete for a random workload on Postgres, and meet one fault after another. */
export async function runLoad(world: World, seed: number, laps: number): Promise<Report> {
  const { scenario, waves } = loadOf(seed, laps);
  const trial = await openTrial(world, { scenario, store: 'postgres' });
  const { id, journal } = trial;
  const cluster = await world.postgres();
  world.emulator.faults.replace([
    { kind: 'duplicate', probability: 0.1 },
    { kind: 'redeliver-after-ack', probability: 0.1 },
    { kind: 'reorder', probability: 0.1, delayMs: 500 },
    { kind: 'answer-lost', rpc: 'Publisher.Publish', probability: 0.02 },
  ]);

  const workers: Worker[] = [];
  const start = async (index: number) => {
    const worker = await world.startWorker();
    // In the smaller pools, handlers wait for connections.
    await trial.openIn(worker, 4 * 2 ** index);
    await worker.call('publish', id, index, workerCount);
    workers[index] = worker;
  };
  for (let index = 0; index < workerCount; index++) await start(index);

  const stops = () => journal.read('fault').filter(({ kind }) => !isCut(kind)).length;
  for (const { victim: index, fault, cuts } of waves) {
    const victim = workers[index] as Worker;
    const resume = () => victim.call('resume', id);
    for (const worker of workers) for (const cut of cuts) await worker.call('arm', id, cut);
    const before = stops();
    await victim.call('arm', id, fault);
    journal.write({ is: 'wave' });
    await advanceUntil(world, [trial], () => stops() > before);

    if (fault.kind === 'kill') {
      await victim.kill();
      await start(index);
    } else if (fault.kind === 'freeze') {
      await world.without(victim, 'freeze', () =>
        advanceUntil(world, [trial], (_, elapsedMs) => elapsedMs > 1.5 * leaseMs),
      );
      await resume();
    } else if (fault.kind === 'server kill') {
      await resume();
      await cluster.crash();
    } else {
      const port = await cluster.failOver(() => resume().then(() => world.untilIdle()));
      for (const worker of workers) await worker.call('redirect', id, port);
    }
  }

  journal.write({ is: 'wave' });
  const [report] = await finish(world, [trial]);
  await Promise.all(workers.map((worker) => worker.kill()));
  world.emulator.faults.replace([]);
  return report as Report;
}
