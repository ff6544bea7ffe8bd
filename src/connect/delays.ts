import { draftOf } from '../runtime/message.ts';
import { malformed } from '../shared/core/errors.ts';
import { fullTopicName } from '../shared/core/message.ts';
import type { Delayed, Delays } from '../shared/delay/client.ts';
import type { Toolkit } from './connect.ts';
import type { Base } from './toolkit.ts';

type Instant = Date | string | number;

/** Calls by id, in words that a program can compare. */
export function delaysOf(
  { projectId, resources, system }: Pick<Base, 'projectId' | 'resources' | 'system'>,
  on: <T>(call: (delays: Delays) => Promise<T>) => Promise<T>,
): Toolkit['delays'] {
  return {
    cancel: (id) => on(async (delays) => (await delays.cancel(id)).outcome),
    async reschedule(id, when) {
      const instant = instantOf(when, system.clock.nowMs());
      const copy = instant instanceof Date ? new Date(instant) : instant;
      return on(async (delays) => (await delays.reschedule(id, copy)).outcome);
    },
    get: (id) =>
      on(async (delays) => {
        const delayed = await delays.get(id);
        return delayed && dated(delayed);
      }),
    async *list(state) {
      const listed = await on(async (delays) => delays.list(state));
      for await (const delayed of listed) yield dated(delayed);
    },
    async schedule(topic, message, when) {
      const { id, stream, delayMs, deliverAt } = message;
      if (stream !== undefined) throw malformed('stream is set, and a number of a stream comes once; the recurrence would repeat it');
      if (delayMs !== undefined || deliverAt !== undefined)
        throw malformed('the recurrence says when the message comes, and delayMs or deliverAt too');
      // Copied before the first await, as in publish.
      const [draft, recurrence] = [draftOf(message), { ...when, ...(id !== undefined && { id }) }];
      return on(async (delays) => {
        await resources.topic(topic);
        return dated(await delays.schedule({ ...draft, target: fullTopicName(topic, projectId) }, recurrence));
      });
    },
  };
}

const dated = (delayed: Delayed) => ({ ...delayed, dueAt: new Date(delayed.dueAtMs) });

function instantOf(when: Parameters<Toolkit['delays']['reschedule']>[1], nowMs: number): Instant {
  if (typeof when !== 'object' || when instanceof Date) return when;
  return 'delayMs' in when ? nowMs + when.delayMs : when.deliverAt;
}
