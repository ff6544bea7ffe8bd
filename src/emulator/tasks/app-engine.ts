export type AppEngine = ReturnType<typeof createAppEngine>;

/** Which App Engine tasks a process takes. */
export type AppEngineScope = {
  /** The full names of its queues; by default all queues. */
  readonly queues?: readonly string[];
  /** It gets a task only if no other process takes that task's queue. */
  readonly standby?: boolean;
};

/**
 * Where App Engine tasks go: to the app that the emulator was started with, or else to the process that registered last for their queue. A process
 * that has died is forgotten once its port refuses a call.
 */
export function createAppEngine(given: string | undefined) {
  const served = new Map<string, AppEngineScope>();
  return {
    url(queue: string): string | undefined {
      const taking = [...served].filter(([, { queues }]) => queues?.includes(queue) ?? true);
      return given ?? (taking.findLast(([, { standby }]) => !standby) ?? taking.at(-1))?.[0];
    },
    serve(url: string, scope: AppEngineScope = {}): void {
      served.delete(url);
      served.set(url, scope);
    },
    leave: (url: string): void => void served.delete(url),
  };
}
