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
 * A delivery or task that is due or in progress. `id` changes when a subscription or queue moves on
 * to a newer message or task, but not on a retry.
 */
export type Unfinished = { readonly id: string; readonly what: string };

type Services = {
  readonly pubsub: PubsubEmulator;
  readonly tasks: TasksEmulator;
  readonly time: Time;
};

/**
 * Lists the unfinished work of Pub/Sub and Cloud Tasks at the same instant, so that a message that
 * a task publishes is seen either as that task or as a delivery.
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
    // If a push subscription has ready messages and no open push, it is in a back-off, so nothing
    // is due now.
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
