/** What a queue dispatches a second at most (`docs/internals/facts.md` C.5). */
const queuePerSecond = 500;
/** Digests spread unevenly, and a burst needs room. */
const usedShare = 0.8;

/** How many queues dispatch so many messages a second. */
export const queuesFor = (perSecond: number): number =>
  Math.max(1, Math.ceil(perSecond / (queuePerSecond * usedShare)));

export type QueuePlan = {
  readonly perSecond: number;
  readonly needed: number;
  readonly queues: number;
  readonly isEnough: boolean;
  /** What a queue dispatches on average, and at most. */
  readonly perQueuePerSecond: number;
  readonly mostPerQueuePerSecond: number;
  /**
   * The share that one more queue takes of what is scheduled from then on; what is scheduled
   * already stays where it is.
   */
  readonly shareOfAnother: number;
  /** One for each dispatch; a wait beyond `hopMs` takes one more for each. */
  readonly requestsPerDay: number;
};

/**
 * What so many messages a second need of queues and of App Engine.
 * @param queues by default as many as are needed
 */
export function planQueues(perSecond: number, queues = queuesFor(perSecond)): QueuePlan {
  const needed = queuesFor(perSecond);
  return {
    perSecond,
    needed,
    queues,
    isEnough: queues >= needed,
    perQueuePerSecond: perSecond / queues,
    mostPerQueuePerSecond: queuePerSecond,
    shareOfAnother: 1 / (queues + 1),
    requestsPerDay: perSecond * 86_400,
  };
}
