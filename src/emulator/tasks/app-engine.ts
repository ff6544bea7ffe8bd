import type { DispatchResult } from './dispatch.ts';

export type AppEngine = ReturnType<typeof createAppEngine>;

/** Which App Engine tasks a process takes. */
export type AppEngineScope = {
  /** The full names of the queues that the process serves; by default all queues. */
  readonly queues?: readonly string[];
  /**
   * The App Engine service that the process serves, empty for the default service; by default every
   * service.
   */
  readonly service?: string;
  /**
   * If true, the process is a fallback. It gets only tasks of its own App Engine service, and of
   * those only retries and the tasks that no other process takes.
   */
  readonly standby?: boolean;
  /** Identifies the process's database. Only processes with the same value share retries. */
  readonly database?: string | undefined;
};

/**
 * A process that has registered for App Engine tasks. `lastTimeout` is 0 if its last task got a
 * response. Otherwise it is a counter value, which is higher for a more recent timeout.
 */
type Registration = AppEngineScope & { lastTimeout: number };

/**
 * Chooses the URL that receives an App Engine task: the URL that the emulator was started with, or
 * else the process that registered last for the task's queue, preferably for the task's service.
 * Processes with the same database take turns at a task's retries, so that one failing process
 * cannot hold the task up.
 */
export function createAppEngine(given: string | undefined) {
  const served = new Map<string, Registration>();
  let timeouts = 0;
  return {
    url(queue: string, service: string, retryCount: number): string | undefined {
      const ofQueue = [...served].filter(([, scope]) => scope.queues?.includes(queue) ?? true);
      const ofService = mostResponsive(
        ofQueue.filter(([, scope]) => (scope.service ?? service) === service),
      );
      const lastActive = (processes: typeof ofQueue) =>
        mostResponsive(processes.filter(([, { standby }]) => !standby)).at(-1);
      const first = lastActive(ofService) ?? ofService.at(-1) ?? lastActive(ofQueue);
      const database = first?.[1].database;
      const peers = ofService.filter((peer) => peer !== first && peer[1].database === database);
      const turns = database === undefined ? [first] : [first, ...peers];
      return given ?? turns[retryCount % turns.length]?.[0];
    },
    serve(url: string, scope: AppEngineScope = {}): void {
      served.delete(url);
      served.set(url, { ...scope, lastTimeout: 0 });
    },
    /**
     * Records the result of a task sent to a process. A process that refuses the connection is
     * forgotten, and one that timed out is avoided while there is another.
     */
    noteOutcome(url: string, outcome: DispatchResult): void {
      const registration = served.get(url);
      if (!registration) return;
      if (outcome.kind === 'answered') registration.lastTimeout = 0;
      else if (outcome.kind === 'silent') registration.lastTimeout = ++timeouts;
      else if (outcome.reason.includes('ECONNREFUSED')) served.delete(url);
    },
    has: (url: string): boolean => served.has(url),
    leave: (url: string): void => void served.delete(url),
  };
}

/**
 * The processes whose last task did not time out or, if there is none, the one that timed out
 * first.
 */
function mostResponsive(processes: readonly [url: string, Registration][]) {
  const oldest = Math.min(...processes.map(([, { lastTimeout }]) => lastTimeout));
  return processes.filter(([, { lastTimeout }]) => lastTimeout === oldest);
}
