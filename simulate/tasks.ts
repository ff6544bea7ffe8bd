import type { TaskAnswer, TaskCall } from '../src/runtime/task-calls.ts';
import type { Scheduler, Task, TaskName } from '../src/shared/core/ports.ts';
import type { BrokerTrouble } from './broker.ts';
import type { Dice } from './chance.ts';
import type { Machine } from './machine.ts';
import type { VirtualTime } from './time.ts';

export type Releaser = { readonly machine: Machine; readonly answer: (call: TaskCall) => Promise<TaskAnswer> };

export type QueueParts = {
  /** No task is dispatched before this instant. */
  readonly pausedUntilMs?: number;
  readonly time: VirtualTime;
  readonly dice: Dice;
  readonly releasers: () => readonly Releaser[];
  /** Tasks come twice and late as often as messages do. */
  readonly trouble: () => BrokerTrouble;
};

/** A dispatch without an answer is over after so long. */
const deadlineMs = 600_000;
const longestPauseMs = 60_000;

export type Queue = { readonly scheduler: Scheduler; waiting(): number };

/** Queues that dispatch each task at least once, at its time or later, and keep its name taken for ever. */
export function createQueue({ pausedUntilMs = 0, time, dice, releasers, trouble }: QueueParts): Queue {
  const waiting = new Map<string, Task>();
  const names = new Set<string>();
  const nameOf = ({ queue, id }: TaskName) => `${queue}/${id}`;

  const dispatch = (task: Task, retries: number, atMs: number): void =>
    void time.at(Math.max(atMs, pausedUntilMs), () => {
      if (!waiting.has(nameOf(task))) return;
      const alive = releasers().filter(({ machine }) => machine.isAlive());
      const releaser = alive[dice.below(alive.length)];
      if (!releaser) return dispatch(task, retries, time.nowMs() + 1_000);
      const again = () => dispatch(task, retries + 1, time.nowMs() + Math.min(1_000 * 2 ** retries, longestPauseMs));
      const cancel = time.at(time.nowMs() + deadlineMs, again);
      const headers = {
        'x-appengine-queuename': task.queue.slice(task.queue.lastIndexOf('/') + 1),
        'x-appengine-taskname': task.id,
        'x-appengine-taskretrycount': String(retries),
      };
      const answered = ({ status }: TaskAnswer) => {
        if (!releaser.machine.isAlive()) return;
        cancel();
        if (status === 200) waiting.delete(nameOf(task));
        else again();
      };
      releaser.machine.here(() => void releaser.answer({ headers, body: Buffer.from(task.body).toString() }).then(answered));
    });

  return {
    waiting: () => waiting.size,
    scheduler: {
      async schedule(task) {
        const name = nameOf(task);
        if (names.has(name)) return task.onTaken?.();
        names.add(name);
        waiting.set(name, task);
        dispatch(task, 0, task.scheduledForMs + (dice.strikes('dispatched late', trouble().detour) ? dice.below(longestPauseMs) : 0));
        if (dice.strikes('dispatched twice', trouble().duplicate)) dispatch(task, 0, task.scheduledForMs + dice.below(100));
      },
      remove: async (name) => void waiting.delete(nameOf(name)),
      exists: async (name) => waiting.has(nameOf(name)),
      stateOf: async () => 'running',
    },
  };
}
