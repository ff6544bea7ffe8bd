/**
 * A fixed number of permits. Owners that wait take turns, so the backlog of one does not starve
 * another.
 */
export function createSemaphore(capacity: number) {
  const queues = new Map<object, Set<() => void>>();
  let taken = 0;

  const remove = (owner: object, grant: () => void) => {
    const queue = queues.get(owner);
    if (queue?.delete(grant) && queue.size === 0) queues.delete(owner);
  };

  return {
    capacity,
    free: () => capacity - taken,
    /**
     * Calls `grant` once it has a permit, synchronously if possible.
     * @returns a function that gives up waiting
     */
    acquire(owner: object, grant: () => void): () => void {
      if (taken >= capacity)
        queues.set(owner, (queues.get(owner) ?? new Set<() => void>()).add(grant));
      else {
        taken += 1;
        grant();
      }
      return () => remove(owner, grant);
    },
    release(): void {
      const [[owner, queue] = []] = queues;
      const [grant] = queue ?? [];
      if (!owner || !queue || !grant) {
        taken -= 1;
        return;
      }
      queues.delete(owner);
      queues.set(owner, queue);
      remove(owner, grant);
      grant();
    },
  };
}

export type Semaphore = ReturnType<typeof createSemaphore>;
