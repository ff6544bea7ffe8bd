import { ack, nack, type Verdict, waiting } from '../core/delivery.ts';
import { textOf } from '../core/errors.ts';
import type { Message } from '../core/message.ts';
import type { Scheduler, TaskName } from '../core/ports.ts';
import { settledGet } from '../core/records.ts';
import { within } from '../core/time.ts';
import type { DispatchedTask, Released } from '../delay/dispatch.ts';
import { hopMs } from '../delay/tasks.ts';
import { createLimiter } from '../outbox/limiter.ts';
import { retryIdOf } from './decide.ts';
import { createRequestRetries, type Scope } from './in-request.ts';
import type { WaitParts } from './parts.ts';
import { recordOnce } from './record.ts';
import { type Alarm, startScheduler } from './scheduler.ts';

// Without Cloud Tasks, the task of a delayed message is a record among the stored retries, and a timer or a tick dispatches it.

/** The queue of such tasks, as a ledger entry names it (**wire**). */
export const storedQueueOf = (projectId: string): string => `projects/${projectId}/locations/database/queues/ptk-tick`;
export const isStoredQueue = (queue: string): boolean => queue.endsWith('/locations/database/queues/ptk-tick');

/** No subscription has an empty name (**wire**). */
const owner = { consumer: 'ptk-release', subscription: '' };
const leaseMs = 60_000;
const stopMs = 3_000;

type Release = (task: DispatchedTask) => Promise<Released>;

export type StoredTasksParts = Omit<WaitParts, 'owner' | 'checkEveryMs'>;

/** A name is free again once its task has run. The ledger makes a second dispatch harmless. */
export function createStoredTasks(given: StoredTasksParts) {
  // A task is due before its first check.
  const parts = { ...given, owner, checkEveryMs: 2 * hopMs };
  const { store, log } = parts;
  const find = async ({ id }: TaskName) => {
    const recordId = retryIdOf(owner, { messageId: id });
    return { recordId, stored: await settledGet(parts, recordId) };
  };

  const scheduler: Scheduler = {
    async schedule({ id, queue, body, scheduledForMs }) {
      const message = { messageId: id, subscription: queue, data: body, attributes: {}, orderingKey: '' };
      const wait = waiting({ forMs: 0, untilMs: scheduledForMs });
      await recordOnce(parts, { ...message, publishTimeMs: undefined, deliveryAttempt: undefined }, wait);
    },
    async remove(name) {
      const { recordId, stored } = await find(name);
      if (stored?.record.runId === '') await store.remove(recordId, stored.version);
    },
    exists: async (name) => (await find(name)).stored !== undefined,
    stateOf: async () => 'running',
  };

  /** A task that fails backs off. */
  const dispatching = (release: Release) => {
    const handle = async ({ messageId: id, data }: Message, { failures = 0, checkOnly = false }): Promise<Verdict> => {
      if (checkOnly) return nack('early');
      try {
        const { kind } = await release({ id, queue: 'ptk-tick', body: Buffer.from(data).toString(), attempt: failures + 1 });
        return kind === 'busy' ? nack('inProgress') : ack('processed');
      } catch (error) {
        log.warn({ task: id, attempt: failures + 1, reason: textOf(error) }, 'not released');
        return nack('failed');
      }
    };
    const nothing = async () => {};
    // A task names a large message by its ledger entry, so its own body is never missing.
    const deadLetters = { publish: () => Promise.reject(new Error('the body of the task is missing')) };
    return { ...parts, handle, sweep: nothing, wake: nothing, deadLetters, leaseMs, maxRunMs: leaseMs };
  };

  return {
    scheduler,
    /** Dispatches the tasks that are due. @returns how many messages were published @throws STORE_UNAVAILABLE */
    async dispatchDue(scope: Scope, release: Release): Promise<number> {
      let published = 0;
      const counting: Release = async (task) => {
        const released = await release(task);
        if (released.kind === 'published') published += 1;
        return released;
      };
      await createRequestRetries(dispatching(counting)).runDue(scope);
      return published;
    },
    /** Dispatches each task when it is due. `stop` waits for the dispatches that have begun. */
    start({ atOnce, alarm }: { readonly atOnce: number; readonly alarm: Alarm | undefined }, release: Release) {
      const limited = createLimiter(parts.system.clock, atOnce, Number.POSITIVE_INFINITY);
      const running = new Set<Promise<unknown>>();
      const inPlace = async (work: () => Promise<unknown>) => {
        const one = limited(work);
        running.add(one);
        await one.finally(() => running.delete(one));
      };
      const timers = startScheduler({ ...dispatching(release), alarm, places: { signal: new AbortController().signal, inPlace } });
      return {
        settle: timers.settle,
        async stop(): Promise<void> {
          await timers.stop();
          await within(parts.system.clock, stopMs, 'SERVICE_UNAVAILABLE', 'a release', Promise.allSettled(running)).catch(() => {});
        },
      };
    },
    nextDueAtMs: () => store.nextDueAtMs(owner),
  };
}
