import { isManual, type Time } from './core/time.ts';
import type { PubsubEmulator } from './pubsub/service.ts';
import type { TasksEmulator } from './tasks/service.ts';

export type UnfinishedQuery = {
  readonly project: string;
  /**
   * Full names of the subscriptions that the caller pulls. The project's push subscriptions always
   * count.
   */
  readonly subscriptions: readonly string[];
};

/**
 * Work that is due or under way. `id` changes when the work moves on to a newer message or task,
 * and not when one is tried again.
 */
export type Unfinished = { readonly id: string; readonly what: string };

type Services = {
  readonly pubsub: PubsubEmulator;
  readonly tasks: TasksEmulator;
  readonly time: Time;
};

/**
 * One snapshot of both services, so that a message on its way from a task to a subscription is seen
 * in one of them.
 */
export const unfinishedIn = (services: Services, query: UnfinishedQuery): Unfinished[] => [
  ...unfinishedDeliveries(services, query),
  ...unfinishedTasks(services, query),
];

const isIn = (project: string, name: string): boolean => name.startsWith(`projects/${project}/`);

function unfinishedDeliveries(
  { pubsub }: Services,
  { project, subscriptions }: UnfinishedQuery,
): Unfinished[] {
  return pubsub.subscriptions().flatMap(({ name, pushConfig }) => {
    const isPushed = Boolean(pushConfig?.pushEndpoint);
    if (!(isPushed ? isIn(project, name) : subscriptions.includes(name))) return [];
    const { hasReady, unanswered, newestId } = pubsub.flow(name);
    if (unanswered > 0)
      return [{ id: `${name} ${newestId}`, what: `${unanswered} unacknowledged on ${name}` }];
    // A push subscription with ready messages is in a back-off.
    return hasReady && !isPushed ? [{ id: name, what: `undelivered messages on ${name}` }] : [];
  });
}

function unfinishedTasks({ tasks, time }: Services, { project }: UnfinishedQuery): Unfinished[] {
  return tasks.queues().flatMap(({ name, state, tasks: count }) => {
    if (!isIn(project, name)) return [];
    const { requests, throttled } = tasks.flow(name);
    const [first] = tasks.pending(name, { limit: 1 });
    const isDue = state === 'RUNNING' && first !== undefined && first.dueAtMs <= time.nowMs();
    // Under manual time the queue's rate limit holds a task back until the time moves.
    const isThrottled = isManual(time) && throttled > 0;
    return requests > 0 || (isDue && !isThrottled)
      ? [{ id: `${first?.name ?? name} ${count}`, what: `due tasks in ${name}` }]
      : [];
  });
}
