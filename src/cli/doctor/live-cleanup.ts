import { operatorOf } from '../../operator/operator.ts';
import { grpcCode } from '../../shared/backends/google/grpc.ts';
import type { ProbeRun, ProbeStore } from '../../shared/backends/store/probes.ts';
import { shortName } from '../../shared/core/names.ts';
import type { TaskName } from '../../shared/core/ports.ts';
import { pause, system } from '../../shared/core/time.ts';
import { taskNamesOf } from '../../shared/delay/entries.ts';
import { ledgerKeyOf } from '../../shared/delay/ledger.ts';
import { statusOf } from './ask.ts';
import type { Live } from './live-context.ts';
import { namesOf } from './live-names.ts';
import { followUpsOf, readTask } from './live-tasks.ts';

/** The wait for an attempt that began just before its task was deleted. */
const graceMs = 2_000;
/** Longer than an attempt of a task may take by default. */
const longestAttemptMs = 660_000;

const unlessGone = (deleting: Promise<unknown>) =>
  deleting.catch((error: unknown) => {
    // Deleting a task that has recently completed fails with FAILED_PRECONDITION.
    const status = statusOf(error);
    if (status !== grpcCode.notFound && status !== grpcCode.failedPrecondition) throw error;
  });

/**
 * Cancels a delayed test message and deletes its task.
 * @param runsEarly whether its task runs before the message is due
 * @returns whether the message's database record may be deleted. A task that still runs and finds
 *   no record would publish a dead letter
 */
async function endDelay(live: Live, id: string, runsEarly: boolean): Promise<boolean> {
  const { runtime } = live;
  const { delays: ledger } = await runtime.store();
  const { nowMs, stored } = await ledger.look(ledgerKeyOf(id));
  if (!stored) return true;
  const { record, writtenAtMs } = stored;
  const { scheduler } = await runtime.delays.services();
  const followUps =
    record.state === 'fired' || !runsEarly
      ? []
      : followUpsOf(record, runtime.config.delays.queues, nowMs);
  const tasks = [...taskNamesOf(record, nowMs), ...followUps];
  const remove = (names: readonly TaskName[]) =>
    Promise.all(names.map((task) => scheduler.remove(task)));
  const isOpen = record.state === 'pending' || record.state === 'releasing';
  const wereIdle =
    isOpen && (await Promise.all(tasks.map((task) => untilIdle(live, task)))).every(Boolean);
  if (record.state === 'pending') await (await operatorOf(runtime).delays.commands()).cancel(id);
  await remove(tasks);
  const deletedAtMs = (await ledger.look(ledgerKeyOf(id))).nowMs;
  if (
    record.state === 'fired' ||
    (!runsEarly && record.dueAtMs > deletedAtMs) ||
    nowMs > writtenAtMs + longestAttemptMs
  )
    return true;
  if (!wereIdle) return false;
  await pause(system.clock, graceMs);
  await remove(followUps);
  return true;
}

/**
 * Waits briefly for a task's running attempt to end.
 * @returns whether the task is known to have no running attempt
 */
async function untilIdle(live: Live, { queue, id }: TaskName): Promise<boolean> {
  const { clock } = system;
  const untilMs = clock.monotonicMs() + Math.min(live.place.timeoutMs / 2, 10_000);
  for (; ; await pause(clock, 100)) {
    const task = await readTask(live, `${queue}/tasks/${id}`);
    if ('unchecked' in task) return false;
    if (!task.value?.lastAttempt || task.value.lastAttempt.responseStatus) return true;
    if (clock.monotonicMs() > untilMs) return false;
  }
}

/** Deletes the tasks that sent test requests to URLs, and their temporary queue. Safe to repeat. */
export async function removeRouteProbes({ admin }: Live, names: readonly string[] = []) {
  const queues = names.filter((name) => !name.includes('/tasks/'));
  const tasks = names.filter((name) => !queues.some((queue) => name.startsWith(queue)));
  await Promise.all([
    ...queues.map((queue) => unlessGone(admin.deleteQueue(queue))),
    ...tasks.map((task) => unlessGone(admin.deleteTask(task))),
  ]);
}

/**
 * Deletes the tasks, documents and temporary resources of a run. Safe to repeat.
 * @returns whether everything is deleted; false while the release service may still be working on a
 *   task
 */
export async function cleanUp(live: Live, store: ProbeStore, run: ProbeRun): Promise<boolean> {
  const { pubsub, admin } = live;
  const names = namesOf(run);
  const ids = [names.delayed, names.cancelled];
  const ended = await Promise.allSettled(ids.map((id) => endDelay(live, id, id === names.delayed)));
  const delayIds = ids.filter((_, index) => Object(ended[index]).value === true);
  const streams = [names.ordered, names.committed];
  const deleteTopic = async () => {
    await unlessGone(pubsub.subscription(names.topic).delete());
    // Keep the topic while a delayed test message may still be published, which would fail without
    // it.
    if (delayIds.length === ids.length) await unlessGone(pubsub.topic(names.topic).delete());
  };
  const deleted = await Promise.allSettled([
    store.erase({
      consumer: run.name,
      subscription: shortName(run.topic),
      streams,
      unordered: [{ topic: run.topic, key: names.unordered }],
      delayIds,
      sinceMs: run.startedMs,
    }),
    run.hasOwnTopic && deleteTopic(),
    run.ownQueue !== '' && unlessGone(admin.deleteQueue(run.ownQueue)),
    removeRouteProbes(live, run.routeResources),
  ]);
  for (const result of [...ended, ...deleted])
    if (result.status === 'rejected') throw result.reason;
  return delayIds.length === ids.length;
}

/**
 * Acks every message of the probe subscription with a seek. Uses the store's clock, because this
 * machine's clock may be wrong.
 */
export async function purge({ runtime, pubsub }: Live, topic: string): Promise<void> {
  const { nowMs } = await (await runtime.store()).delays.look(ledgerKeyOf(topic));
  await pubsub.subscription(shortName(topic)).seek(new Date(Math.ceil(nowMs) + 1));
}
