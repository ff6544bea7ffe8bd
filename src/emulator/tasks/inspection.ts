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
  /** Of an HTTP target; of an App Engine app the part behind the host. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
  /** When the next attempt is due, or was when it is under way. */
  readonly dueAtMs: number;
  readonly dispatchCount: number;
  readonly responseCount: number;
};

export type Inspection = {
  queues(): InspectedQueue[];
  /** Tasks that have not succeeded yet, also those under way, of one queue or of all; the next to be due first, then by name. */
  pending(queue?: string, part?: Part<Pick<PendingTask, 'dueAtMs' | 'name'>>): PendingTask[];
  /** How many requests of a queue are under way, with the copies of a fault, and how many due tasks wait for its limits. */
  flow(queue: string): { readonly requests: number; readonly throttled: number };
  /** How many requests are under way. */
  dispatching(): number;
};

/** Fewer are found without sorting all. */
const longPart = 1_000;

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
          if (limit < longPart) insertSorted(found, task, limit, byDue);
          else found.push(task);
        }
      return (limit < longPart ? found : found.sort(byDue).slice(0, limit)).map(pendingTask);
    },
    flow: (queue) => queues.find(queue).flow(),
    dispatching: () => list().reduce((sum, { dispatching }) => sum + dispatching, 0),
  };
}

type Due = Pick<PendingTask, 'dueAtMs' | 'name'>;

function byDue(left: Due, right: Due): number {
  return left.dueAtMs - right.dueAtMs || (left.name < right.name ? -1 : Number(left.name > right.name));
}

function pendingTask({ name, target, dueAtMs, dispatchCount, responseCount }: Task): PendingTask {
  const isHttp = 'httpRequest' in target;
  const { headers, body } = isHttp ? target.httpRequest : target.appEngineHttpRequest;
  const url = isHttp ? target.httpRequest.url : target.appEngineHttpRequest.relativeUri;
  return { name, url, headers, body: bytesOf(body), dueAtMs, dispatchCount, responseCount };
}
