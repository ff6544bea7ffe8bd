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
   * A standby process gets only tasks of its own service: retries, and tasks that no other process
   * takes.
   */
  readonly standby?: boolean;
  /** Identifies the process's database. Only processes with the same value share retries. */
  readonly database?: string | undefined;
};

/** `lastTimeout` orders the processes by their last unanswered dispatch. It is 0 after an answer. */
type Registration = AppEngineScope & { lastTimeout: number };

/**
 * Where App Engine tasks go: to the app that the emulator was started with, or else to the process
 * that registered last for their queue, preferably one of their service. Processes with the same
 * database take turns at a task's retries, so that one failing process cannot hold the task up.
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
    /** Forgets a process that has died, and avoids a frozen process while there is another. */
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

/** The processes that answer, or else the process whose timeout is the oldest. */
function mostResponsive(processes: readonly [url: string, Registration][]) {
  const oldest = Math.min(...processes.map(([, { lastTimeout }]) => lastTimeout));
  return processes.filter(([, { lastTimeout }]) => lastTimeout === oldest);
}
