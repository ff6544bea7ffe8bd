export type AppEngine = ReturnType<typeof createAppEngine>;

/** Which App Engine tasks a process takes. */
export type AppEngineScope = {
  /** The full names of its queues; by default all queues. */
  readonly queues?: readonly string[];
  /**
   * The App Engine service that it stands for, empty for the default service; by default every
   * service.
   */
  readonly service?: string;
  /** It gets only tasks of its service, and only if no other process stands for that service. */
  readonly standby?: boolean;
};

/**
 * Where App Engine tasks go: to the app that the emulator was started with, or else to the process
 * that registered last for their queue, preferably one of their service. A process that has died is
 * forgotten once its port refuses a call.
 */
export function createAppEngine(given: string | undefined) {
  const served = new Map<string, AppEngineScope>();
  return {
    url(queue: string, service: string): string | undefined {
      const ofQueue = [...served].filter(([, scope]) => scope.queues?.includes(queue) ?? true);
      const ofService = ofQueue.filter(([, scope]) => (scope.service ?? service) === service);
      const lastActive = (processes: typeof ofQueue) =>
        processes.findLast(([, { standby }]) => !standby);
      return given ?? (lastActive(ofService) ?? ofService.at(-1) ?? lastActive(ofQueue))?.[0];
    },
    serve(url: string, scope: AppEngineScope = {}): void {
      served.delete(url);
      served.set(url, scope);
    },
    has: (url: string): boolean => served.has(url),
    leave: (url: string): void => void served.delete(url),
  };
}
