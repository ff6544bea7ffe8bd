import type { HttpCall, HttpReply } from '../../../src/runtime/context/http.ts';
import type { Scheduler, Task, TaskName } from '../../../src/shared/core/ports.ts';
import { type ReleaseTarget, readTask } from '../../../src/shared/delay/tasks.ts';
import type { Machine } from '../engine/machine.ts';
import type { Dice } from '../engine/random.ts';
import type { VirtualTime } from '../engine/virtual-time.ts';
import type { BrokerTrouble } from './pubsub.ts';

export type Releaser = {
  readonly machine: Machine;
  readonly answer: (call: HttpCall) => Promise<HttpReply>;
};

export type QueueParts = {
  /** No task is dispatched before this instant. */
  readonly pausedUntilMs?: number;
  /** The probability that the task of a ledger entry is purged or dropped before its dispatch. */
  readonly loss?: number;
  readonly time: VirtualTime;
  readonly dice: Dice;
  /** The processes that can receive a task for this release service, or a task with its own URL. */
  readonly releasers: (release: ReleaseTarget, url: string | undefined) => readonly Releaser[];
  /** Tasks are duplicated and delayed as often as messages are. */
  readonly trouble: () => BrokerTrouble;
};

/** A dispatch without a response times out after this long. */
const deadlineMs = 600_000;
const longestPauseMs = 60_000;

export type CreatedTask = Task & {
  readonly release: ReleaseTarget;
  readonly creator: string;
  readonly createdAtMs: number;
};

export type Queue = {
  /** @param creator the name of the machine that calls */
  schedulerFor(release: ReleaseTarget, creator: string): Scheduler;
  waiting(): number;
  /** Every task that was ever created. */
  readonly created: readonly CreatedTask[];
};

/**
 * Queues that dispatch each task at least once, at its scheduled time or later, unless they lose
 * it. They never free a task's name.
 */
export function createQueue({
  pausedUntilMs = 0,
  loss = 0,
  time,
  dice,
  releasers,
  trouble,
}: QueueParts): Queue {
  const waiting = new Map<string, Task>();
  const names = new Set<string>();
  const created: CreatedTask[] = [];
  const nameOf = ({ queue, id }: TaskName) => `${queue}/${id}`;

  const dispatch = (task: CreatedTask, retries: number, atMs: number): void =>
    void time.at(Math.max(atMs, pausedUntilMs), () => {
      if (!waiting.has(nameOf(task))) return;
      const alive = releasers(task.release, task.callTo?.url).filter(({ machine }) =>
        machine.isAlive(),
      );
      const releaser = alive[dice.below(alive.length)];
      if (!releaser) return dispatch(task, retries, time.nowMs() + 1_000);
      const again = () =>
        dispatch(task, retries + 1, time.nowMs() + Math.min(1_000 * 2 ** retries, longestPauseMs));
      const cancel = time.at(time.nowMs() + deadlineMs, again);
      const kind = task.callTo ? 'cloudtasks' : 'appengine';
      const headers = {
        [`x-${kind}-queuename`]: task.queue.slice(task.queue.lastIndexOf('/') + 1),
        [`x-${kind}-taskname`]: task.id,
        [`x-${kind}-taskretrycount`]: String(retries),
      };
      const answered = ({ status }: HttpReply) => {
        if (!releaser.machine.isAlive()) return;
        cancel();
        if (status >= 200 && status < 300) waiting.delete(nameOf(task));
        else again();
      };
      releaser.machine.here(
        () =>
          void releaser.answer({ headers, body: Buffer.from(task.body).toString() }).then(answered),
      );
    });

  return {
    waiting: () => waiting.size,
    created,
    schedulerFor: (release, creator) => ({
      async schedule(given) {
        const task = { ...given, release, creator, createdAtMs: time.nowMs() };
        const name = nameOf(task);
        if (names.has(name)) return task.onTaken?.();
        names.add(name);
        created.push(task);
        const mayBeLost = loss > 0 && readTask(Buffer.from(task.body).toString()).body?.ledger;
        if (mayBeLost && dice.strikes('lost', loss)) return;
        waiting.set(name, task);
        dispatch(
          task,
          0,
          task.scheduledForMs +
            (dice.strikes('dispatched late', trouble().detour) ? dice.below(longestPauseMs) : 0),
        );
        if (dice.strikes('dispatched twice', trouble().duplicate))
          dispatch(task, 0, task.scheduledForMs + dice.below(100));
      },
      remove: async (name) => void waiting.delete(nameOf(name)),
      exists: async (name) => waiting.has(nameOf(name)),
      stateOf: async () => 'running',
    }),
  };
}
