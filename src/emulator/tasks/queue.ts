import type { Faults } from '../core/faults.ts';
import { alreadyExists, failedPrecondition, notFound, status } from '../core/grpc.ts';
import type { Journal } from '../core/journal.ts';
import type { Time } from '../core/time.ts';
import type { AppEngine } from './app-engine.ts';
import { type DispatchResult, overloadOf, requestOf, statusOf } from './dispatch.ts';
import { toSeconds } from './instant.ts';
import type { QueueName } from './names.ts';
import { type QueueSettings, rateOf, retryPolicyOf } from './queue-settings.ts';
import { decideRetry } from './retry.ts';
import type { Sender } from './sender.ts';
import type { Attempt, Task } from './task.ts';
import { type Bucket, refill, takeToken } from './token-bucket.ts';
import type { Tombstones } from './tombstones.ts';
import { createWaiting } from './waiting.ts';

/** A queue's persisted state, apart from its tasks. */
export type QueueState = { settings: QueueSettings; paused: boolean; purgedAtMs?: number };

export type QueueParts = {
  readonly time: Time;
  readonly faults: Faults;
  readonly journal: Journal;
  readonly appEngine: AppEngine;
  readonly sender: Sender;
  readonly goneTasks: Tombstones;
};

export type Queue = ReturnType<typeof createQueue>;

export const queueKind = 'tasks queues';
export const taskKind = 'tasks tasks';

/** One queue and its tasks. Each task is scheduled for later, due, or being dispatched. */
export function createQueue(queueName: QueueName, state: QueueState, parts: QueueParts) {
  const { time, faults, journal, appEngine, sender, goneTasks } = parts;
  const { name } = queueName;
  const tasks = new Map<string, Task>();
  const due = new Set<Task>();
  let bucket: Bucket = { tokens: state.settings.rateLimits.maxBurstSize, filledAtMs: time.nowMs() };
  let dispatching = 0;
  /** The number of duplicate requests in progress from the `double-dispatch` fault. */
  let copies = 0;
  let stopped = false;
  let cancelWake = () => {};

  const note = () => journal.put(queueKind, name, state);
  const noteTask = (task: Task) => journal.put(taskKind, task.name, task);
  const ready = (task: Task) => {
    due.add(task);
    pump();
  };
  const waiting = createWaiting(time, ready);
  const schedule = (task: Task, dueAtMs: number) => {
    unschedule(task);
    task.dueAtMs = dueAtMs;
    noteTask(task);
    if (dueAtMs <= time.nowMs()) ready(task);
    else waiting.add(task, dueAtMs);
  };
  const unschedule = (task: Task) => {
    waiting.remove(task);
    due.delete(task);
  };
  const pump = () => {
    cancelWake();
    const { settings, paused } = state;
    bucket = refill(bucket, rateOf(settings), time.nowMs());
    for (const task of due) {
      if (paused || dispatching >= settings.rateLimits.maxConcurrentDispatches) return;
      const token = takeToken(bucket, rateOf(settings));
      if (token.kind === 'wait') {
        cancelWake = time.at(token.untilMs, pump);
        return;
      }
      bucket = token.bucket;
      due.delete(task);
      dispatch(task);
    }
  };
  const dispatch = (task: Task, calledAtMs?: number) => {
    const routing =
      'appEngineHttpRequest' in task.target
        ? task.target.appEngineHttpRequest.appEngineRouting
        : null;
    const appEngineUrl = appEngine.url(name, routing?.service ?? '', task.dispatchCount);
    const request = requestOf(task, queueName, appEngineUrl);
    const attempt = { scheduledAtMs: task.dueAtMs, dispatchedAtMs: time.nowMs() };
    task.firstAttemptAtMs ??= attempt.dispatchedAtMs;
    task.lastAttempt = attempt;
    task.dispatchCount += 1;
    noteTask(task);
    dispatching += 1;
    const sending = async (): Promise<DispatchResult> => {
      if (!request) return { kind: 'unreached', reason: 'no App Engine app is known' };
      const once = () => sender.send(request, task.dispatchDeadlineMs);
      if (faults.roll('double-dispatch', { resource: name })) {
        copies += 1;
        void time.track(once().finally(() => (copies -= 1)));
      }
      return once();
    };
    const settled = sending().then((outcome) => {
      dispatching -= 1;
      if (stopped) return;
      if (appEngineUrl !== undefined && 'appEngineHttpRequest' in task.target)
        appEngine.noteOutcome(appEngineUrl, outcome);
      if (tasks.get(task.id) === task) record(task, attempt, outcome, calledAtMs);
      pump();
    });
    void time.track(settled);
  };
  const record = (
    task: Task,
    attempt: Attempt,
    outcome: DispatchResult,
    calledAtMs: number | undefined,
  ) => {
    const nowMs = time.nowMs();
    const answered = outcome.kind === 'answered';
    const answer = statusOf(outcome);
    task.lastAttempt = { ...attempt, answer, ...(answered && { respondedAtMs: nowMs }) };
    task.previousResponse = answered ? outcome.status : undefined;
    if (answered) task.responseCount += 1;
    if (answer.code === status.OK) return remove(task);
    const { dispatchCount: attempts, createdAtMs, firstAttemptAtMs = nowMs } = task;
    const overload = overloadOf(task.target, outcome, nowMs);
    const next = decideRetry(
      { attempts, createdAtMs, firstAttemptAtMs, nowMs, overload },
      retryPolicyOf(state.settings),
    );
    if (next.kind === 'exhausted') remove(task);
    else schedule(task, (calledAtMs ?? nowMs) + next.waitMs);
  };
  const remove = (task: Task) => {
    unschedule(task);
    tasks.delete(task.id);
    journal.delete(taskKind, task.name);
    goneTasks.add(task.name, time.nowMs());
  };
  /**
   * Finds a task. For a recently finished or deleted task, throws the error that `gone` builds (by
   * default FAILED_PRECONDITION); for an unknown task, NOT_FOUND.
   */
  const find = (id: string, gone = failedPrecondition): Task => {
    const task = tasks.get(id);
    if (task) return task;
    const taskName = `${name}/tasks/${id}`;
    if (goneTasks.has(taskName, time.nowMs()))
      throw gone(
        `The task ${taskName} no longer exists, though a task with this name existed recently.`,
      );
    throw notFound(`Task does not exist: ${taskName}`);
  };

  return {
    name,
    queueName,
    note,
    settings: () => state.settings,
    tasks: () => tasks.values(),
    count: () => tasks.size,
    dispatching: () => dispatching,
    flow: () => ({ requests: dispatching + copies, throttled: due.size }),
    find,
    /** Throws if a task with this name exists or existed recently. */
    checkFree(id: string): void {
      if (tasks.has(id))
        throw alreadyExists(`Requested entity already exists: ${name}/tasks/${id}`);
      if (goneTasks.has(`${name}/tasks/${id}`, time.nowMs())) {
        throw alreadyExists(
          `The task ${name}/tasks/${id} cannot be created because a task with this name existed too recently.`,
        );
      }
    },
    add(task: Task): void {
      tasks.set(task.id, task);
      schedule(task, task.dueAtMs);
    },
    /**
     * Restores a task from the data folder. A task that was being dispatched at shutdown is due
     * again, because the outcome of that attempt is unknown.
     */
    restore(task: Task): void {
      tasks.set(task.id, task);
      const wasUnderWay = task.lastAttempt !== undefined && task.lastAttempt.answer === undefined;
      waiting.add(task, wasUnderWay ? Math.min(task.dueAtMs, time.nowMs()) : task.dueAtMs);
    },
    remove,
    /** Dispatches a task now, ignoring its schedule, a pause and the rate limits. */
    run(task: Task): void {
      unschedule(task);
      dispatch(task, time.nowMs());
    },
    configure(next: QueueSettings): void {
      state.settings = next;
      note();
      pump();
    },
    pause(): void {
      state.paused = true;
      note();
    },
    resume(): void {
      state.paused = false;
      note();
      pump();
    },
    /**
     * Call it when an App Engine app registers. App Engine tasks that last failed as UNAVAILABLE
     * are retried at once.
     */
    appEngineCame(): void {
      for (const task of tasks.values())
        if (
          'appEngineHttpRequest' in task.target &&
          task.lastAttempt?.answer?.code === status.UNAVAILABLE
        )
          schedule(task, time.nowMs());
    },
    /** Deletes every task. Dispatches in progress continue, but their results are ignored. */
    purge(): void {
      state.purgedAtMs = time.nowMs();
      note();
      cancelWake();
      for (const task of [...tasks.values()]) remove(task);
    },
    /**
     * Stops the queue permanently without deleting its tasks. Results of dispatches in progress are
     * not recorded.
     */
    stop(): void {
      stopped = true;
      cancelWake();
      waiting.stop();
      due.clear();
    },
    /** The queue as a google.cloud.tasks.v2.Queue message. */
    message: () => ({
      name,
      ...state.settings,
      state: state.paused ? ('PAUSED' as const) : ('RUNNING' as const),
      purgeTime: state.purgedAtMs === undefined ? null : toSeconds(state.purgedAtMs),
    }),
  };
}
