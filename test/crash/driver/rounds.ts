import type { Sources } from '../../../tools/simulate/planting/plant.ts';
import { type Case, isCut } from '../case.ts';
import { advanceUntil, finish } from './progress.ts';
import { openTrial, type Report, type Trial } from './trial.ts';
import type { Worker } from './worker-process.ts';
import type { World } from './world.ts';

/**
 * Test cases run in groups (rounds) that share worker processes, so that one kill or freeze serves
 * all cases of the group.
 */
const casesPerRound = 40;

function interruptionOf({ fault }: Case) {
  if (!fault || isCut(fault.kind)) return 'none';
  return fault.kind === 'kill and flush Redis' ? 'kill' : fault.kind;
}

/**
 * Test cases with the same result here may share worker processes. A process is frozen only once
 * all its cases have reached their fault. Until then, the timers of the waiting cases still fire,
 * which resembles a partition. Scenarios differ in length, so each gets its own freeze.
 */
const roundOf = (given: Case): string =>
  given.fault?.kind === 'freeze' ? `freeze in ${given.scenario.name}` : interruptionOf(given);

/** Runs test cases that have at most one fault each. */
export function createRunner(world: World, planted?: Sources) {
  /** Worker processes that survived earlier test cases, and can be reused. */
  const idle: Worker[] = [];

  async function start(trials: readonly Trial[], meetsFaults: boolean): Promise<Worker> {
    const worker = idle.pop() ?? (await world.startWorker(planted));
    for (const trial of trials) {
      await trial.openIn(worker);
      if (meetsFaults && trial.case.fault) await worker.call('arm', trial.id, trial.case.fault);
      await worker.call('publish', trial.id);
    }
    return worker;
  }

  async function runRound(cases: readonly Case[]): Promise<Report[]> {
    const interruption = interruptionOf(cases[0] as Case);
    const trials = await Promise.all(cases.map((given) => openTrial(world, given)));
    const victim = await start(trials, true);
    const workers = [victim];
    const notTakenOver = new Set<string>();
    const startSuccessor = async () => workers.push(await start(trials, false));
    const hasStopped = ({ journal }: Trial) => journal.read('fault').length > 0;

    if (interruption !== 'none')
      await advanceUntil(world, trials, (trial) => hasStopped(trial) || trial.isComplete());

    if (interruption === 'kill') {
      await victim.kill();
      for (const trial of trials.filter(hasStopped))
        if (trial.case.fault?.kind === 'kill and flush Redis') await trial.store.flushRedis?.();
      await startSuccessor();
    } else if (interruption === 'freeze' || interruption === 'partition') {
      // The interrupted worker's pending request reaches its server only after a replacement worker
      // has done the work.
      await world.without(victim, interruption, async () => {
        await startSuccessor();
        // Only requires that every message was handled. Acks may be missing, because Pub/Sub keeps
        // sending copies to the interrupted worker.
        for (const trial of await advanceUntil(world, trials, (trial) => trial.isComplete()))
          if (await trial.lacksEffects()) notTakenOver.add(trial.id);
      });
    } else if (interruption === 'server kill') {
      await (await world.postgres()).crash();
    }

    if (victim.state() === 'running') for (const { id } of trials) await victim.call('resume', id);
    const reports = await finish(world, trials);
    idle.push(...workers.filter((worker) => worker.state() === 'running'));
    const stuck = { kind: 'stuck', text: 'the work waited for the interrupted worker' } as const;
    return reports.map((report) =>
      notTakenOver.has(report.id) ? { ...report, findings: [...report.findings, stuck] } : report,
    );
  }

  return {
    async run(cases: readonly Case[]): Promise<Report[]> {
      const reports: Report[] = [];
      const groups = Map.groupBy(cases, roundOf);
      // Test cases that kill their worker run last, so that the earlier ones can reuse their
      // workers.
      const kills = groups.get('kill') ?? [];
      groups.delete('kill');
      for (const group of [...groups.values(), kills])
        while (group.length > 0) reports.push(...(await runRound(group.splice(0, casesPerRound))));
      return reports;
    },
    async [Symbol.asyncDispose]() {
      await Promise.all(idle.map((worker) => worker.kill()));
    },
  };
}
