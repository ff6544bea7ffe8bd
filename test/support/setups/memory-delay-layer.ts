/**
 * Setup for tests of delayed messages. The code that schedules, publishes, cancels and repairs them
 * is real. The topic, the task queue and the stores are in memory. The test advances the clock, and
 * no server is started.
 */

import type {
  Calendar,
  OutgoingMessage,
  Publisher,
  QueueState,
  Scheduler,
  Task,
  TaskName,
} from '../../../src/entry/index.ts';
import { createDelays, type DelaysParts } from '../../../src/shared/delay/client.ts';
import type { ReleaseParts } from '../../../src/shared/delay/dispatch.ts';
import { createRelease } from '../../../src/shared/delay/release.ts';
import { createRepair } from '../../../src/shared/delay/repair.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { memoryDelayLedger, memoryPayloadStore } from '../../../src/testing/memory-delays.ts';
import { manualSystem } from '../time/manual-system.ts';
import { type DelaySetup, delayOf } from './tasks-without-entry.ts';

export const queues = ['projects/p/locations/l/queues/q'];

/** Errors to inject. With `answer`, the message is published but the caller gets the error. */
export type Failure = {
  publish?: Error | undefined;
  answer?: Error | undefined;
  schedule?: Error | undefined;
};

/**
 * A fake queue that, like Cloud Tasks, accepts each task name only once, even after the task is
 * gone.
 */
export function keptTasks(failure: Failure) {
  const tasks = new Map<string, Task>();
  const used = new Set<string>();
  const state: { of: QueueState } = { of: 'running' };
  const nameOf = ({ queue, id }: TaskName) => `${queue}/tasks/${id}`;
  const scheduler: Scheduler = {
    async schedule(task) {
      if (failure.schedule) throw failure.schedule;
      if (used.has(nameOf(task))) return task.onTaken?.();
      used.add(nameOf(task));
      tasks.set(nameOf(task), task);
    },
    remove: async (name) => void tasks.delete(nameOf(name)),
    exists: async (name) => tasks.has(nameOf(name)),
    stateOf: async () => state.of,
  };
  return { tasks, scheduler, state, names: used };
}

/** A calendar that supports only `everyMs` recurrences. */
export const plainCalendar: Calendar = {
  next: (recurrence, afterMs, anchorMs) => {
    if (!('everyMs' in recurrence)) return undefined;
    const { everyMs } = recurrence;
    return anchorMs + (Math.floor((afterMs - anchorMs) / everyMs) + 1) * everyMs;
  },
};

/**
 * Sets up delayed delivery in this process, with fakes for the destination topic, the task queue,
 * the database and the clock.
 */
export function setUpDelay(
  given: DelaySetup = {},
  release: Partial<ReleaseParts> = {},
  client: Partial<DelaysParts> = {},
) {
  const failure: Failure = {};
  const topics: [string, OutgoingMessage][] = [];
  const publisher: Publisher = {
    publish: async (topic, messages) => {
      if (failure.publish) throw failure.publish;
      for (const message of messages) topics.push([topic, message]);
      if (failure.answer) throw failure.answer;
      return messages.map(() => `out-${topics.length - 1}`);
    },
  };
  const { tasks, scheduler, state, names } = keptTasks(failure);
  const system = manualSystem();
  const deadLetters = keptDeadLetters();
  const ledger = memoryDelayLedger(system.clock);
  const payloads = memoryPayloadStore();
  const store = memoryRecordStore<never>(system.clock);
  const parts = {
    publisher,
    scheduler,
    queues,
    finalTopic: 'final',
    ledger,
    payloads,
    system,
    log: silentLog,
    calendar: plainCalendar,
  };
  const releasing = createRelease({ ...parts, store, deadLetters, ...release });
  const dispatched = (task: Task, attempt = 1) =>
    releasing({ id: task.id, queue: 'q', body: Buffer.from(task.body).toString(), attempt });
  return {
    failure,
    topics,
    tasks,
    names,
    state,
    system,
    deadLetters,
    ledger,
    payloads,
    scheduler,
    parts,
    bodies: () => [...tasks.values()].map((task) => JSON.parse(Buffer.from(task.body).toString())),
    delay: delayOf({ ...parts, store, ...given }),
    delays: createDelays({ ...parts, ...client }),
    repair: createRepair(parts),
    releasing,
    /** Dispatches a task, and deletes it unless the outcome is `busy`. */
    async release(task: Task | undefined, attempt = 1) {
      if (!task) throw new Error('there is no such task');
      const outcome = await dispatched(task, attempt);
      if (outcome.kind !== 'busy') tasks.delete(`${task.queue}/tasks/${task.id}`);
      return outcome;
    },
    /** Dispatches a task but keeps it in the queue, as if the response were lost. */
    dispatched,
    task: (index: number) => [...tasks.values()][index],
  };
}
