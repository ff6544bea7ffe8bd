/**
 * A number of permits. Owners that wait take turns, so the backlog of one does not starve
 * another.
 */
export function createSemaphore(capacity: number) {
  const queues = new Map<object, Set<() => void>>();
  let taken = 0;
  let early = 0;

  const remove = (owner: object, grant: () => void) => {
    const queue = queues.get(owner);
    if (queue?.delete(grant) && queue.size === 0) queues.delete(owner);
  };

  const grantNext = (): boolean => {
    const [[owner, queue] = []] = queues;
    const [grant] = queue ?? [];
    if (!owner || !queue || !grant) return false;
    queues.delete(owner);
    queues.set(owner, queue);
    remove(owner, grant);
    grant();
    return true;
  };

  return {
    get capacity() {
      return capacity;
    },
    /** Holders keep their permits if the capacity shrinks. */
    resize(next: number): void {
      capacity = next;
      while (taken < capacity + early && queues.size > 0) {
        taken += 1;
        grantNext();
      }
    },
    hasWaiters: () => queues.size > 0,
    free: () => Math.max(capacity + early - taken, 0),
    /**
     * Calls `grant` once it has a permit, synchronously if possible.
     * @returns a function that gives up waiting
     */
    acquire(owner: object, grant: () => void): () => void {
      if (taken >= capacity + early)
        queues.set(owner, (queues.get(owner) ?? new Set<() => void>()).add(grant));
      else {
        taken += 1;
        grant();
      }
      return () => remove(owner, grant);
    },
    release(): void {
      if (taken > capacity + early || !grantNext()) taken -= 1;
    },
    /**
     * Grants a waiter one permit beyond the capacity, for a holder that is about to release its own.
     * @returns a function to call before that release; `undefined` if nobody waits
     */
    grantEarly(): (() => void) | undefined {
      if (queues.size === 0) return undefined;
      taken += 1;
      early += 1;
      grantNext();
      return () => void early--;
    },
  };
}

export type Semaphore = ReturnType<typeof createSemaphore>;
