export type Schedule = { runNow(): void; stop(): void };

/**
 * Stands in for Cloud Scheduler: runs each job now and then at intervals, unless the job is still
 * running. A failed job is retried at the next interval.
 */
export function startSchedule(
  everyMs: number,
  jobs: readonly (() => Promise<unknown>)[],
): Schedule {
  const running = new Set<unknown>();
  const runNow = () => {
    for (const job of jobs) {
      if (running.has(job)) continue;
      running.add(job);
      const end = () => running.delete(job);
      job().then(end, end);
    }
  };
  const timer = setInterval(runNow, everyMs);
  runNow();
  return { runNow, stop: () => clearInterval(timer) };
}
