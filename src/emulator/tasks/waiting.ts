import type { Time } from '../core/time.ts';
import { type Timer, timerHeap } from '../core/timer-heap.ts';
import type { Task } from './task.ts';

/**
 * Holds the tasks that are not due yet, with one shared timer. Calls `ready` for each task when it
 * is due; tasks with the same due time keep their insertion order.
 */
export function createWaiting(time: Time, ready: (task: Task) => void) {
  const heap = timerHeap<Task>();
  const entries = new Map<Task, Timer<Task>>();
  let armed: { readonly dueAtMs: number; readonly cancel: () => void } | undefined;

  const arm = () => {
    const dueAtMs = heap.nextAtMs();
    if (dueAtMs === undefined || (armed && armed.dueAtMs <= dueAtMs)) return;
    armed?.cancel();
    armed = { dueAtMs, cancel: time.at(dueAtMs, fire) };
  };
  /**
   * Handles one due task each time the timer fires. The next task gets a new timer, even if it has
   * the same due time.
   */
  const fire = () => {
    armed = undefined;
    const due = heap.take(time.nowMs());
    if (due) entries.delete(due.value);
    arm();
    if (due) ready(due.value);
  };
  return {
    add(task: Task, dueAtMs: number): void {
      entries.set(task, heap.add(dueAtMs, task));
      arm();
    },
    remove(task: Task): void {
      const entry = entries.get(task);
      if (!entry) return;
      heap.cancel(entry);
      entries.delete(task);
    },
    stop: (): void => armed?.cancel(),
  };
}
