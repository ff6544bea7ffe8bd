/** A queue's maximum dispatches per second (`docs/internals/facts.md` C.5). */
const queuePerSecond = 500;
/** The planned load of a queue. Hashing spreads tasks unevenly, and bursts need headroom. */
const targetUtilization = 0.8;

/** The number of queues needed to dispatch `perSecond` messages per second. */
export const queuesFor = (perSecond: number): number =>
  Math.max(1, Math.ceil(perSecond / (queuePerSecond * targetUtilization)));

export type QueuePlan = {
  readonly perSecond: number;
  readonly needed: number;
  readonly queues: number;
  readonly isEnough: boolean;
  /** The average number of tasks per second that each queue would dispatch. */
  readonly perQueuePerSecond: number;
  readonly mostPerQueuePerSecond: number;
  /**
   * The share of newly scheduled messages that an additional queue would take. Messages that are
   * already scheduled stay in their queues.
   */
  readonly shareOfAnother: number;
  /**
   * The App Engine requests per day, at one request per message. A delay too long for a single task
   * (`hopMs`) is a chain of tasks, and needs one request for each.
   */
  readonly requestsPerDay: number;
};

/**
 * Plans the queues and App Engine requests for `perSecond` delayed messages per second.
 * @param queues defaults to the number of queues needed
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
