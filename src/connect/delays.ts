import { malformed } from '../shared/core/errors.ts';
import { fullTopicName } from '../shared/core/message.ts';
import type { Delayed, Delays } from '../shared/delay/client.ts';
import type { Toolkit } from './connect.ts';
import { draftOf } from './message.ts';
import type { Base } from './toolkit.ts';

type Instant = Date | string | number;

/** Calls by id, in words that a program can compare. */
export function delaysOf(
  { projectId, resources, system }: Pick<Base, 'projectId' | 'resources' | 'system'>,
  on: <T>(call: (delays: Delays) => Promise<T>) => Promise<T>,
): Toolkit['delays'] {
  return {
    cancel: (id) => on(async (delays) => (await delays.cancel(id)).outcome),
    reschedule: (id, when) => on(async (delays) => (await delays.reschedule(id, instantOf(when, system.clock.nowMs()))).outcome),
    get: (id) =>
      on(async (delays) => {
        const delayed = await delays.get(id);
        return delayed && dated(delayed);
      }),
    async *list(state) {
      const listed = await on(async (delays) => delays.list(state));
      for await (const delayed of listed) yield dated(delayed);
    },
    schedule: (topic, message, when) =>
      on(async (delays) => {
        const { id, stream, delayMs, deliverAt } = message;
        if (stream !== undefined) throw malformed('stream is set, and a number of a stream comes once; the recurrence would repeat it');
        if (delayMs !== undefined || deliverAt !== undefined)
          throw malformed('the recurrence says when the message comes, and delayMs or deliverAt too');
        await resources.topic(topic);
        const draft = { ...draftOf(message), target: fullTopicName(topic, projectId) };
        return dated(await delays.schedule(draft, { ...when, ...(id !== undefined && { id }) }));
      }),
  };
}

const dated = (delayed: Delayed) => ({ ...delayed, dueAt: new Date(delayed.dueAtMs) });

function instantOf(when: Parameters<Toolkit['delays']['reschedule']>[1], nowMs: number): Instant {
  if (typeof when !== 'object' || when instanceof Date) return when;
  return 'delayMs' in when ? nowMs + when.delayMs : when.deliverAt;
}
