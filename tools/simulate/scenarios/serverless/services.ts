import { ToolkitError } from '../../../../src/shared/core/errors.ts';
import type { Services } from '../../toolkit/ports.ts';
import type { World } from './run.ts';

/**
 * The services as one instance reaches them. Unlike in an outage, Cloud Tasks and Pub/Sub may fail
 * while the database works, so that work is stored but not passed on.
 */
export function servicesOf(
  { plan, documents, redis, broker, queue, diceOf, isTroubled, tell }: World,
  name: string,
): Services {
  const dice = diceOf(`services of ${name}`);
  const unlessFailing = async <T>(
    service: 'tasks' | 'pubsub',
    call: () => Promise<T>,
  ): Promise<T> => {
    if (!isTroubled() || !dice.strikes(`${service} fails`, plan.failures[service])) return call();
    tell(() => `${name}: a call to ${service} fails`);
    throw new ToolkitError('SERVICE_UNAVAILABLE', 'no answer');
  };
  return {
    documents: {
      ...documents,
      commit(writes) {
        const times = documents.commit(writes);
        for (const { ref, fields } of plan.losesTimers && isTroubled() ? writes : [])
          if (ref.parent === 'ptk-retries' && fields.stream && !fields.runId) {
            tell(() => `the timer of stream ${fields.stream} is lost`);
            documents.commit([{ kind: 'delete', ref, fields: {}, only: {} }]);
          }
        return times;
      },
    },
    redis,
    broker,
    publisher: {
      publish: (...call) => unlessFailing('pubsub', () => broker.publisher.publish(...call)),
    },
    queue: {
      schedulerFor(...call) {
        const scheduler = queue.schedulerFor(...call);
        return {
          ...scheduler,
          schedule: (task) => unlessFailing('tasks', () => scheduler.schedule(task)),
        };
      },
    },
  };
}
