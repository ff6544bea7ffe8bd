import { Worker } from 'node:worker_threads';
import { endsRow } from '../engine/step-limit.ts';
import type { Done, Job, Progress } from './worker.ts';

const nothing = {
  seeds: 0,
  messages: 0,
  kills: 0,
  faults: 0,
  tests: {},
  situations: {},
  exceptions: {},
  story: [],
};

/**
 * Runs a job in a thread of its own.
 * @param longestRunMs real time after which a run counts as endless. This catches what the step
 * limit cannot: a loop that never waits for virtual time.
 */
export const run = (job: Job, longestRunMs = 300_000): Promise<Done> =>
  new Promise((resolve, reject) => {
    const worker = new Worker(new URL('./worker.ts', import.meta.url), {
      workerData: job,
      // Almost all objects of a run are short-lived.
      resourceLimits: { maxYoungGenerationSizeMb: 64 },
    });
    const stop = (seed: number) => {
      const what = `it is still running after ${longestRunMs / 1_000} s of real time`;
      resolve({ ...nothing, broken: [{ seed, row: endsRow, what }] });
      void worker.terminate();
    };
    let watchdog: NodeJS.Timeout | undefined;
    worker.on('message', (message: Progress | Done) => {
      clearTimeout(watchdog);
      if (!('running' in message)) resolve(message);
      else if (message.running !== undefined)
        watchdog = setTimeout(stop, longestRunMs, message.running).unref();
    });
    worker.once('error', reject);
  });

/** Runs the jobs, at most `threads` at a time. */
export async function runAll(
  jobs: Iterator<Job>,
  threads: number,
  onDone: (done: Done, job: Job) => void,
): Promise<void> {
  const work = async () => {
    for (let next = jobs.next(); !next.done; next = jobs.next())
      onDone(await run(next.value), next.value);
  };
  await Promise.all(Array.from({ length: threads }, work));
}
