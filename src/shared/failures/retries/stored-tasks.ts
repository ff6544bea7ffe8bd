import { ack, nack, nackWithWait, type Verdict } from '../../core/delivery.ts';
import { textOf } from '../../core/errors.ts';
import type { Message } from '../../core/message.ts';
import type { Scheduler, TaskName } from '../../core/ports.ts';
import { settledGet } from '../../core/records.ts';
import { requestTimeLimit, waitAtMost } from '../../core/time.ts';
import type { DispatchedTask, Released } from '../../delay/dispatch.ts';
import { hopMs } from '../../delay/tasks.ts';
import type { DueSource, Scope } from '../../execution/scheduling/due-source.ts';
import {
  type Alarm,
  createLeasedRunner,
  type RunEnd,
} from '../../execution/scheduling/leased-runner.ts';
import type { Roster } from '../../execution/scheduling/roster.ts';
import { createLimiter } from '../../outbox/limiter.ts';
import { retryIdOf } from './decide.ts';
import { createDeniedTasks } from './denied-tasks.ts';
import type { WaitParts } from './parts.ts';
import { recordOnce } from './record.ts';
import { storedRetries } from './run.ts';

// Without Cloud Tasks, the task of a delayed message is a record among the stored retries, and a
// timer or a tick dispatches it.

/** The queue of such tasks, as a ledger entry names it (**wire**). */
export const storedQueueOf = (projectId: string): string =>
  `projects/${projectId}/locations/database/queues/ptk-tick`;
export const isStoredQueue = (queue: string): boolean =>
  queue.endsWith('/locations/database/queues/ptk-tick');

/** No subscription has an empty name (**wire**). */
const owner = { consumer: 'ptk-release', subscription: '' };
const leaseMs = 60_000;
const stopMs = 3_000;
const releasesAtOnce = 20;

/** Frees a task at once, and counts no failure. */
const leftToOthers = nackWithWait({ forMs: 0, untilMs: 0 });

type Release = (task: DispatchedTask) => Promise<Released>;

/** A name is free again once its task has run. The ledger makes a second dispatch harmless. */
export function createStoredTasks(given: Omit<WaitParts, 'owner' | 'checkEveryMs'>) {
  // A task is due before its first check.
  const parts = { ...given, owner, checkEveryMs: 2 * hopMs };
  const { store, log } = parts;
  const denied = createDeniedTasks(parts);
  /** Tells the running source about a task of this process. */
  let onStored: ((dueAtMs: number) => void) | undefined;
  const find = async ({ id }: TaskName) => {
    const recordId = retryIdOf(owner, { messageId: id });
    return { recordId, stored: await settledGet(parts, recordId) };
  };

  const scheduler: Scheduler = {
    async schedule({ id, queue, body, scheduledForMs }) {
      const message = {
        messageId: id,
        subscription: queue,
        data: body,
        attributes: {},
        orderingKey: '',
        publishTimeMs: undefined,
        deliveryAttempt: undefined,
      };
      await recordOnce(parts, message, nackWithWait({ forMs: 0, untilMs: scheduledForMs }));
      onStored?.(scheduledForMs);
    },
    async remove(name) {
      const { recordId, stored } = await find(name);
      if (stored?.record.runId === '')
        await store.remove(recordId, stored.version, stored.record.message);
    },
    exists: async (name) => (await find(name)).stored !== undefined,
    stateOf: async () => 'running',
  };

  /**
   * Dispatches due tasks. A task that fails backs off, unless its topic is denied.
   * @param release must publish through `observing`
   */
  const sourceOf = (release: Release, alarm: Alarm | undefined, roster: Roster): DueSource => {
    const handle = async (
      { messageId: id, data }: Message,
      { failures = 0, checkOnly = false },
    ): Promise<Verdict> => {
      if (checkOnly) return nack('early');
      if (denied.isDenied(data)) return leftToOthers;
      try {
        const { kind } = await release({
          id,
          queue: 'ptk-tick',
          body: Buffer.from(data).toString(),
          attempt: failures + 1,
        });
        return kind === 'busy'
          ? nack('inProgress')
          : ack(kind === 'published' ? 'processed' : 'skipped');
      } catch (error) {
        denied.noteIfHeld(error);
        if (denied.isDenied(data)) return leftToOthers;
        log.warn({ task: id, attempt: failures + 1, reason: textOf(error) }, 'not released');
        return nack('failed');
      }
    };
    // A task names a large message by its ledger entry, so its own body is never missing.
    const deadLetters = {
      publish: () => Promise.reject(new Error('the body of the task is missing')),
    };
    const records = storedRetries({ ...parts, handle, async sweep() {}, deadLetters, leaseMs });
    const { clock } = parts.system;
    const limited = createLimiter(clock, releasesAtOnce, Number.POSITIVE_INFINITY);
    let isStopped = false;
    const scope: Scope = {
      signal: new AbortController().signal,
      inPlace: async (work) => void (await limited(work)),
      mayBegin: () => !isStopped,
    };
    const { source, ended, expect } = createLeasedRunner(
      {
        ...records,
        name: 'the release of delayed messages',
        countOf,
        due: denied.due,
        // A denied task cannot run in a loop, because `due` skips it.
        claim: (id, run) =>
          records.claim(id, { ...run, limitDelay: (_id, _rev, askedMs) => askedMs }),
      },
      {
        inRequest: (pass) => pass({ ...scope, mayBegin: requestTimeLimit(clock) }),
        timers: { alarm, scope, sharing: { roster, group: [], isRestricted: denied.wasAnyDenied } },
      },
    );
    const start = () => {
      isStopped = false;
      // With an alarm, the watch reports every task.
      if (!alarm) onStored = expect;
      const running = source.start();
      return {
        async stop() {
          isStopped = true;
          await running.stop();
          await waitAtMost(clock, stopMs, ended());
        },
      };
    };
    return { ...source, counts: 'published', start };
  };

  return { scheduler, sourceOf, observing: denied.observing };
}

const countOf = ({ verdict }: RunEnd) =>
  verdict?.reason === 'processed'
    ? 'done'
    : verdict?.reason === 'failed' || verdict === leftToOthers
      ? 'failed'
      : undefined;
