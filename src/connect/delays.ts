import { checkOwnAttributes } from '../runtime/context/attribute-mistakes.ts';
import { draftOf } from '../runtime/context/message.ts';
import { defaultDelayId } from '../runtime/context/prepare.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { failOwnCall, malformed } from '../shared/core/errors.ts';
import { attribute, fullTopicName } from '../shared/core/message.ts';
import { refuseInsideTransaction } from '../shared/core/open-transaction.ts';
import { resolvingRollback, toleratingRollback } from '../shared/core/rolled-back.ts';
import { type CheckedDelays, type Delayed, recurrenceOf } from '../shared/delay/client.ts';
import { missingScheduleId } from '../shared/delay/decide-ids.ts';
import type { Toolkit } from './api.ts';
import { cancelTransactionIn, checkedRecurrence, checkedState, dueTimeIn } from './options.ts';

type DelayCalls<Transaction> = Toolkit<Transaction>['delays'];

/** Creates `ptk.delays`. */
export function delayCallsOf<Transaction>(runtime: Runtime<Transaction>): DelayCalls<Transaction> {
  const calls = delaysOf(runtime);
  // These two calls validate arguments before reaching the runtime, so they must mark their errors
  // as handler failures themselves.
  return {
    ...calls,
    cancel: toleratingRollback(calls.cancel),
    schedule: (topic, message, when) => calls.schedule(topic, message, when).catch(failOwnCall),
    reschedule: (id, when) => calls.reschedule(id, when).catch(failOwnCall),
  };
}

function delaysOf<Transaction>(runtime: Runtime<Transaction>): DelayCalls<Transaction> {
  const { config, delays: parts, forwarding, resources, system, whileOpen } = runtime;
  const on = <T>(call: (delays: CheckedDelays) => Promise<T>): Promise<T> =>
    whileOpen(async () => call(await parts.client()));
  const dated = (delayed: Delayed) => ({ ...delayed, dueAt: new Date(delayed.dueAtMs) });

  return {
    cancel: (id: string, how?: unknown) =>
      whileOpen(() => {
        const transaction = cancelTransactionIn<Transaction>(how);
        if (transaction === undefined) refuseInsideTransaction('delays.cancel');
        if (!transaction)
          return parts.client().then(async (delays) => (await delays.cancel(id)).outcome);
        return resolvingRollback(runtime.cancelWithin(transaction, id), () => 'cancelled' as const);
      }),
    async reschedule(id, when) {
      const instant = dueTimeIn(when, system.clock.nowMs());
      return on(async (delays) => (await delays.reschedule(id, instant)).outcome);
    },
    get: (id) =>
      on(async (delays) => {
        const delayed = await delays.get(id);
        return delayed && dated(delayed);
      }),
    async *list(given) {
      const state = checkedState(given);
      for await (const delayed of await on(async (delays) => delays.list(state)))
        yield dated(delayed);
    },
    async schedule(topic, message, when) {
      // Copied before the first await, because the caller may change the message afterwards.
      const copy = draftOf(message);
      const { id, stream, delayMs, deliverAt } = message;
      if (stream !== undefined)
        throw malformed(
          'stream is set, but a recurring message would repeat its sequence number; remove stream',
        );
      if (message.orderingKey)
        throw malformed('orderingKey does not order recurring messages; remove orderingKey');
      if (delayMs !== undefined || deliverAt !== undefined)
        throw malformed(
          'the recurrence sets the due times; remove delayMs and deliverAt from the message',
        );
      checkOwnAttributes(copy.attributes, { hasStream: false, isDelayed: true });
      const draft = forwarding.cleaned(copy, topic, message);
      const key = draft.key ?? draft.attributes?.[attribute.key];
      const schedule = checkedRecurrence(when);
      const target = fullTopicName(topic, config.projectId);
      if (id === undefined)
        throw missingScheduleId(
          await whileOpen(() => parts.storedWithoutId(target, key, recurrenceOf(schedule))),
          defaultDelayId(topic, key ?? 'NAME'),
        );
      return on(async (delays) => {
        await parts.checkRelease();
        await resources.topic(topic, 'publish');
        return dated(await delays.schedule({ ...draft, target }, { ...schedule, id }));
      });
    },
  };
}
