export type PushLimits = ReturnType<typeof createPushLimits>;

/**
 * Limits the concurrent pushes of subscriptions, for a program that hosts their endpoints. Every
 * limit starts at 0, so that no stored message goes to the endpoint of an earlier run. A message
 * that is held uses no delivery attempt.
 */
export function createPushLimits() {
  const limits = new Map<string, number>();
  const listeners = new Set<() => void>();
  let ofOthers = 0;
  const changed = () => {
    for (const listener of listeners) listener();
  };
  return {
    of: (subscription: string): number => limits.get(subscription) ?? ofOthers,
    set(subscription: string, limit: number): void {
      limits.set(subscription, limit);
      changed();
    },
    /** Allows unlimited pushes for the subscriptions that have no limit of their own. */
    releaseOthers(): void {
      ofOthers = Number.POSITIVE_INFINITY;
      changed();
    },
    /** @returns a function that removes the listener */
    onChange(listener: () => void): () => void {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
  };
}
