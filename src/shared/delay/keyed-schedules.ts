import { BoundedCache } from '../core/bounded-cache.ts';
import { dueTimestampOf } from '../core/due.ts';
import type { Log } from '../core/ports.ts';
import {
  type CheckedDelays,
  type Delayed,
  type DelayedDraft,
  recurrenceOf,
  type Schedule,
} from './client.ts';
import { isActive } from './decide.ts';
import { decideScheduleId, derivedScheduleId, dueTimesOf } from './decide-schedule-id.ts';
import type { IdWarnings } from './id-warnings.ts';

/** Bounds memory in a process that creates a schedule for each user. */
const rememberedIds = 10_000;

/**
 * @returns a function that schedules a message with a key and no id, so that neither a restart adds
 * a copy nor a second recurrence ends the first
 */
export function createKeyedSchedules(log: Log, idWarnings: IdWarnings) {
  const declared = new BoundedCache<string, string>(rememberedIds);
  const lastCalls = new Map<string, Promise<Delayed>>();

  const warnIfAdded = async (scheduled: Delayed): Promise<void> => {
    const warning = await idWarnings.afterSchedule(scheduled);
    if (warning) log.warn({ delayId: scheduled.id }, warning);
  };

  const schedule = async (
    delays: CheckedDelays,
    defaultId: string,
    draft: DelayedDraft,
    when: Schedule,
  ): Promise<Delayed> => {
    const recurrence = recurrenceOf(when);
    if (!recurrence) {
      const single = await delays.schedule(draft, {
        ...when,
        id: declared.has(defaultId) ? derivedScheduleId(defaultId, 'once') : defaultId,
      });
      await warnIfAdded(single);
      return single;
    }
    const at = 'at' in when ? when.at : undefined;
    const times = dueTimesOf(recurrence, at === undefined ? undefined : dueTimestampOf({ at }, 0));
    const derivedId = derivedScheduleId(defaultId, times);
    const [held, derived] = await Promise.all([delays.get(defaultId), delays.get(derivedId)]);
    const decision = decideScheduleId(times, declared.get(defaultId), { default: held, derived });
    const id = decision.id === 'default' ? defaultId : derivedId;
    const scheduled = await delays.schedule(draft, { ...when, id });
    if (decision.id === 'derived') {
      if (decision.isDuplicated)
        await delays.cancelSeen(defaultId, { generation: held?.generation });
      log.warn(
        { delayId: id },
        'this topic and key were already scheduled for other times, so the schedule has a derived id; set an id to add or replace a schedule explicitly',
      );
      return scheduled;
    }
    if (decision.replaces)
      log.warn(
        { delayId: id },
        'a schedule replaced another with the same topic and key; to keep both, give each an id',
      );
    declared.set(defaultId, times);
    if (decision.replaces || !isActive(held)) await warnIfAdded(scheduled);
    return scheduled;
  };

  // Concurrent calls for one key run in turn, so that each sees the previous one.
  return (...call: Parameters<typeof schedule>): Promise<Delayed> => {
    const [, defaultId] = call;
    const run = () => schedule(...call);
    const result = Promise.resolve(lastCalls.get(defaultId)).then(run, run);
    lastCalls.set(defaultId, result);
    return result.finally(() => lastCalls.get(defaultId) === result && lastCalls.delete(defaultId));
  };
}
