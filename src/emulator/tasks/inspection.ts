import { insertSorted, type Part } from '../core/paging.ts';
import type { Queues } from './queues.ts';
import { bytesOf, type Task } from './task.ts';

export type InspectedQueue = {
  readonly name: string;
  readonly state: 'RUNNING' | 'PAUSED';
  readonly tasks: number;
  /** Requests under way. */
  readonly dispatching: number;
};

export type PendingTask = {
  readonly name: string;
  /** The URL of an HTTP target, or the relative URI of an App Engine target. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
  /** When the next attempt, or the attempt in progress, is due. */
  readonly dueAtMs: number;
  readonly dispatchCount: number;
  readonly responseCount: number;
};

export type Inspection = {
  queues(): InspectedQueue[];
  /**
   * The tasks that have not succeeded yet, including running tasks, in one queue or in all. Sorted
   * by due time, then by name.
   */
  pending(queue?: string, part?: Part<Pick<PendingTask, 'dueAtMs' | 'name'>>): PendingTask[];
  /**
   * A queue's requests in progress, including injected duplicates, and the number of due tasks that
   * its limits hold back.
   */
  flow(queue: string): { readonly requests: number; readonly throttled: number };
  /** How many requests are under way. */
  dispatching(): number;
};

/** Below this page size, insertion into a bounded list replaces a full sort. */
const minLimitForFullSort = 1_000;

export function inspect(queues: Queues): Inspection {
  const list = () =>
    [...queues.all()].map((queue): InspectedQueue => {
      const { name, state } = queue.message();
      return { name, state, tasks: queue.count(), dispatching: queue.dispatching() };
    });
  return {
    queues: list,
    pending(queue, { after, limit = Number.POSITIVE_INFINITY } = {}) {
      const found: Task[] = [];
      for (const each of queue === undefined ? queues.all() : [queues.find(queue)])
        for (const task of each.tasks()) {
          if (after && byDue(task, after) <= 0) continue;
          if (limit < minLimitForFullSort) insertSorted(found, task, limit, byDue);
          else found.push(task);
        }
      return (limit < minLimitForFullSort ? found : found.sort(byDue).slice(0, limit)).map(
        pendingTask,
      );
    },
    flow: (queue) => queues.find(queue).flow(),
    dispatching: () => list().reduce((sum, { dispatching }) => sum + dispatching, 0),
  };
}

type Due = Pick<PendingTask, 'dueAtMs' | 'name'>;

function byDue(left: Due, right: Due): number {
  return (
    left.dueAtMs - right.dueAtMs || (left.name < right.name ? -1 : Number(left.name > right.name))
  );
}

function pendingTask({ name, target, dueAtMs, dispatchCount, responseCount }: Task): PendingTask {
  const isHttp = 'httpRequest' in target;
  const { headers, body } = isHttp ? target.httpRequest : target.appEngineHttpRequest;
  const url = isHttp ? target.httpRequest.url : target.appEngineHttpRequest.relativeUri;
  return { name, url, headers, body: bytesOf(body), dueAtMs, dispatchCount, responseCount };
}
