import { failureOf, textOf } from '../../shared/core/errors.ts';
import { waitAtMost } from '../../shared/core/time.ts';
import { type Html, html } from '../view/html.ts';
import type { View } from '../view/view.ts';

/**
 * Background work that continues after its request has been answered. All essential state is in the
 * database, so a job can be started again if its process dies.
 */
export type Job<Progress> = { isRunning: boolean; progress: Progress; error?: string };

const mostKept = 100;
/** How long a request waits for its job, so that a short job is over when its page appears. */
const initialWaitMs = 1_500;

/** Tracks the jobs of one kind, separately for each console. */
export function createJobs<Progress>(subject = 'dead letters') {
  const byRuntime = new WeakMap<object, Map<string, Job<Progress>>>();
  const find = ({ runtime }: View, id: string) => byRuntime.get(runtime)?.get(id);
  return {
    find,
    /**
     * Starts a job unless the job is already running, and waits briefly for its end.
     * @returns whether a job was started
     */
    async start(
      view: View,
      id: string,
      progress: Progress,
      run: (job: Job<Progress>) => Promise<unknown>,
    ): Promise<boolean> {
      if (find(view, id)?.isRunning) return false;
      const jobs = byRuntime.getOrInsertComputed(view.runtime, () => new Map());
      const job: Job<Progress> = { isRunning: true, progress };
      jobs.set(id, job);
      for (const [other, { isRunning }] of jobs)
        if (jobs.size > mostKept && !isRunning) jobs.delete(other);
      const ended = run(job)
        .catch((error: unknown) => {
          job.error = textOf(error);
          view.log.error(
            { job: id, ...failureOf(error) },
            `console: work on ${subject} was interrupted`,
          );
        })
        .finally(() => {
          job.isRunning = false;
        });
      await waitAtMost(view.system.clock, initialWaitMs, ended);
      return true;
    },
  };
}

/**
 * Reloads a page periodically if JavaScript is off. Place this element outside the regions that
 * `script.js` refreshes.
 */
export const reloading: Html = html`<noscript><meta http-equiv="refresh" content="2"></noscript>`;
