import { createDenials, isHeld, reportingDenials } from '../../core/denials.ts';
import { textOf } from '../../core/errors.ts';
import type { Publisher } from '../../core/ports.ts';
import { isReadable, settledGet } from '../../core/records.ts';
import { requestTimeLimit } from '../../core/time.ts';
import { readTask } from '../../delay/tasks.ts';
import { loadMessage } from '../dead-letters/messages.ts';
import type { WaitParts } from './parts.ts';

const readsAtOnce = 20;
/** A task gets its due time before it is written, so a query can miss a task that is this recent. */
const lateWriteMs = 15_000;

/**
 * The due tasks that a process has skipped: every task before `untilMs`, and the later tasks in
 * `ids`. It is valid while all `topics` are denied.
 */
type Skipped = { readonly topics: Set<string>; ids: Set<string>; untilMs?: number };

const noneSkipped = (): Skipped => ({ topics: new Set(), ids: new Set() });

/**
 * Leaves stored tasks to other processes if this process may not publish to their topic. A skipped
 * task is not written, so it stays due for the service that has the permission.
 */
export function createDeniedTasks(parts: WaitParts) {
  const { store, payloads, owner, system, log } = parts;
  const denials = createDenials(system.clock);
  let latest = noneSkipped();
  let wasAnyDenied = false;

  const deniedTopicOf = (taskBody: Uint8Array): string | undefined => {
    if (!denials.hasAny()) return undefined;
    const topic = readTask(Buffer.from(taskBody).toString()).body?.target;
    return topic !== undefined && denials.has(topic) ? topic : undefined;
  };

  const read = async (id: string): Promise<{ dueAtMs?: number; topic?: string | undefined }> => {
    const { record } = (await settledGet(parts, id)) ?? {};
    if (!record || !isReadable(record) || !record.message) return {};
    const { message } = await loadMessage(payloads, record.message);
    return { dueAtMs: record.dueAtMs, topic: deniedTopicOf(message.data) };
  };

  /** Reads past the tasks of denied topics, however many there are. */
  const dueAndPermitted = async (skipped: Skipped, limit: number): Promise<string[]> => {
    const hasTime = requestTimeLimit(system.clock);
    const permitted = new Set<string>();
    let untilMs = store.nowMs() - lateWriteMs;
    const sort = async (id: string) => {
      const { dueAtMs = untilMs, topic } = await read(id);
      if (topic === undefined) {
        permitted.add(id);
        untilMs = Math.min(untilMs, dueAtMs);
      } else {
        skipped.ids.add(id);
        skipped.topics.add(topic);
      }
    };
    for (let size = limit + skipped.ids.size; ; size *= 4) {
      const ids = await store.due(owner, size, skipped.untilMs);
      skipped.ids = new Set(ids.filter((id) => skipped.ids.has(id)));
      const unread = ids.filter((id) => !skipped.ids.has(id) && !permitted.has(id));
      const isEnough = () => permitted.size >= limit || !hasTime();
      while (unread.length > 0 && !isEnough())
        await Promise.all(unread.splice(0, readsAtOnce).map(sort));
      const isComplete = ids.length < size && unread.length === 0;
      if (isComplete) skipped.untilMs = untilMs;
      if (isComplete || isEnough()) return ids.filter((id) => permitted.has(id)).slice(0, limit);
    }
  };

  return {
    /** Stays true after the denials have expired, because the next attempt usually renews them. */
    wasAnyDenied: (): boolean => (wasAnyDenied ||= denials.hasAny()),
    isDenied: (taskBody: Uint8Array): boolean => deniedTopicOf(taskBody) !== undefined,

    /** Skips the tasks of a held topic like those of a denied topic. */
    noteIfHeld(error: unknown): void {
      if (isHeld(error)) denials.add(error.resource);
    },

    /** Wraps the publisher that releases the tasks, to learn which topics are denied. */
    observing: (publisher: Publisher): Publisher =>
      reportingDenials(publisher, (topic, error) => {
        if (!denials.has(topic) && denials.add(topic) && !isHeld(error))
          log.warn(
            { topic, reason: textOf(error) },
            'this account may not publish to a topic, and leaves its delayed messages to other processes; if this service uses the topic, grant roles/pubsub.publisher on it',
          );
      }),

    /** Like `RetryStore.due`, without the tasks of denied topics. */
    due(limit: number, fromMs?: number): Promise<readonly string[]> {
      if (![...latest.topics].every(denials.has)) latest = noneSkipped();
      return denials.hasAny() ? dueAndPermitted(latest, limit) : store.due(owner, limit, fromMs);
    },
  };
}
