import { exponentialBackOff } from '../core/back-off.ts';
import { createDenials, deniedMs, isHeld, lacksRole, reportingDenials } from '../core/denials.ts';
import { textOf } from '../core/errors.ts';
import type { Scheduler } from '../core/ports.ts';
import { isReadable, settledGet } from '../core/records.ts';
import { withStoreClock, withStoreTimeouts } from '../core/time.ts';
import { type RunningWork, startDueWork } from '../execution/scheduling/timer-driver.ts';
import { markNeedsTask } from './decide.ts';
import type { EntryParts } from './entries.ts';
import type { DelayRecord } from './ledger.ts';
import { type MarkFleet, startMarkDuty } from './mark-duty.ts';
import type { ReleaseTarget } from './tasks.ts';
import { type DelayTransactions, finishMarkedEntry, type TaskMark } from './transactional.ts';

type MissingTasksParts = Omit<EntryParts, 'scheduler'> & {
  readonly transactions: Omit<DelayTransactions<unknown>, 'lookWithin' | 'setWithin'>;
  /** This process's release service, for marks that specify none. */
  readonly release: ReleaseTarget;
  /** Returns `undefined` in a process that must not call Cloud Tasks. */
  readonly schedulerFor: (release: ReleaseTarget, queue: string) => Scheduler | undefined;
  /** Without it, this process always watches the marks. */
  readonly fleet?: MarkFleet | undefined;
  /** The marks that this process wrote. */
  readonly own: {
    hasMarks(): boolean;
    /** None of the marks was due earlier. */
    marksFromMs?(): number | undefined;
    hasMark(id: string): boolean;
  };
};

/** What a pass did: marks whose tasks exist now, and marks that stay. */
export type TasksPass = { readonly created: number; readonly failed: number };

/** How long a claim on a mark lasts. It doubles with each attempt, up to `longestClaimMs`. */
const claimMs = 30_000;
const longestClaimMs = 300_000;
const marksAtOnce = 100;
/** A running publisher creates its own tasks within this time. */
const graceMs = 1_500;
/** For a process that writes marks too: its own next mark waits until the grace period ends. */
const shortGraceMs = 300;
const retryMs = 10_000;
/** Longer than any claim, so that every mark is due by then. */
const horizonMs = 3_600_000;

/**
 * Creates the tasks of marked ledger entries, and may run in any number of processes. The entry
 * names the queue and the mark names the release service, so every process builds the same task,
 * and it is created once.
 */
export function createMissingTasks(parts: MissingTasksParts) {
  const { queues, schedulerFor, own, log } = parts;
  const { clock } = withStoreClock(parts.transactions, parts.system);
  const transactions = withStoreTimeouts(parts.transactions, clock, parts.storeTimeoutMs);
  const denials = createDenials(clock);
  const publisher = reportingDenials(parts.publisher, (topic, error) => {
    if (denials.add(topic) && !isHeld(error))
      log.warn(
        { topic, reason: textOf(error) },
        'this account may not publish to a topic, and leaves the tombstones of its delayed messages to other processes; if this service uses the topic, grant roles/pubsub.publisher on it',
      );
  });
  /**
   * Queues in which this process has created a task. A claim hides a mark from others, so it claims
   * no mark of any other queue.
   */
  const usable = new Set<string>();
  /**
   * Due marks that this process leaves to others, with the time at which it looks at them again.
   */
  const skippedUntilMs = new Map<string, number>();
  let isReported = false;
  let duty: ReturnType<typeof startMarkDuty> | undefined;

  const skip = (mark: TaskMark, forMs = deniedMs): 'failed' => {
    skippedUntilMs.set(mark.id, clock.monotonicMs() + forMs);
    duty?.skipped();
    return 'failed';
  };

  const claim = (mark: TaskMark) =>
    transactions.claim(
      mark,
      clock.nowMs() + exponentialBackOff(mark.attempts, claimMs, longestClaimMs),
    );

  /**
   * The entry of a mark; `undefined` if there is none or a later version wrote it. A mark without
   * an entry is removed.
   */
  const entryOf = async (mark: TaskMark): Promise<DelayRecord | undefined> => {
    const stored = await settledGet({ ...parts, store: parts.ledger }, mark.entryKey);
    if (!stored) await transactions.unmark(mark.id);
    else if (!isReadable(stored.record)) skip(mark);
    else return stored.record;
    return undefined;
  };

  // Protection: a task calls the release service of its publisher.
  const schedulerOf = ({ release }: TaskMark, { queue }: DelayRecord) =>
    release || queues.includes(queue) ? schedulerFor(release ?? parts.release, queue) : undefined;

  const createFor = async (mark: TaskMark): Promise<keyof TasksPass | 'none'> => {
    const record = await entryOf(mark);
    if (!record) return 'none';
    const { queue } = record;
    const scheduler = schedulerOf(mark, record);
    const needsTask = markNeedsTask(mark.id, record);
    if (needsTask && !scheduler && !isReported) {
      isReported = true;
      log.warn(
        {},
        'a delayed message has no task, and this process cannot create it: pass queues to connect, or set TASK_QUEUES',
      );
    }
    if (needsTask && (!scheduler || denials.has(queue))) return skip(mark);
    // Tombstones need permission for their topic, which a usable queue does not imply.
    const isTopicDenied = () => record.owed.some(({ target }) => denials.has(target));
    if (isTopicDenied()) return skip(mark);
    const isClaimed = usable.has(queue) && record.owed.length === 0;
    if (isClaimed && !(await claim(mark))) return 'none';
    try {
      await finishMarkedEntry({ ...parts, transactions, scheduler, publisher }, record, mark.id);
    } catch (error) {
      if (isTopicDenied()) return skip(mark);
      if (!lacksRole(error)) {
        // A claim is the back-off of all processes, so for another service's queue this process
        // backs off alone.
        if (!isClaimed && queues.includes(queue)) await claim(mark);
        else if (!isClaimed) skip(mark, claimMs);
        throw error;
      }
      usable.delete(queue);
      const advice =
        'this account may not create the task of a delayed message, and leaves it to other processes';
      if (denials.add(queue) && !isHeld(error))
        log.warn(
          { queue, reason: textOf(error) },
          `${advice}; if this service uses the queue, grant roles/cloudtasks.enqueuer`,
        );
      return skip(mark);
    }
    if (needsTask) usable.add(queue);
    return 'created';
  };

  /** Up to `most` marks that are due and accepted. Marks that are not accepted hide none. */
  const marksDue = async (
    atMs: number,
    accepts: (mark: TaskMark) => boolean,
    most: number,
    fromMs?: number,
  ): Promise<TaskMark[]> => {
    for (let limit = marksAtOnce; ; limit *= 4) {
      const marks = await transactions.marks(atMs, limit, fromMs);
      const accepted = marks.filter(accepts);
      if (marks.length < limit || accepted.length >= most) return accepted.slice(0, most);
    }
  };

  const openMarks = (atMs: number, fromMs?: number) => {
    for (const [id, untilMs] of skippedUntilMs)
      if (untilMs <= clock.monotonicMs()) skippedUntilMs.delete(id);
    return marksDue(atMs, ({ id }) => !skippedUntilMs.has(id), marksAtOnce, fromMs);
  };

  const nextSkippedInMs = () =>
    [...skippedUntilMs.values()].reduce(
      (first, atMs) => Math.min(first, atMs),
      Number.POSITIVE_INFINITY,
    ) - clock.monotonicMs();

  const createAll = (marks: readonly TaskMark[]) =>
    Promise.all(
      marks.map((mark) =>
        createFor(mark)
          .catch((error: unknown) => {
            log.warn(
              { reason: textOf(error) },
              'could not create the task of a delayed message; it will be retried',
            );
            return 'failed' as const;
          })
          .finally(() => duty?.tried(mark.id)),
      ),
    );

  const afterGrace = (signal: AbortSignal) =>
    new Promise<void>((resolve) => {
      const end = () => {
        cancel();
        signal.removeEventListener('abort', end);
        resolve();
      };
      const cancel = clock.after(own.hasMarks() ? shortGraceMs : graceMs, end);
      signal.addEventListener('abort', end);
      if (signal.aborted) end();
    });

  return {
    /**
     * Creates the tasks of all marks that are due, until the signal aborts.
     * @throws STORE_UNAVAILABLE
     */
    async once(signal: AbortSignal): Promise<TasksPass> {
      const atMs = clock.nowMs();
      const total = { created: 0, failed: 0 };
      for (let isLeft = true; isLeft && !signal.aborted;) {
        const [marks, skipped] = [await openMarks(atMs), skippedUntilMs.size];
        const outcomes = await createAll(marks);
        for (const outcome of outcomes) if (outcome !== 'none') total[outcome] += 1;
        isLeft =
          marks.length === marksAtOnce &&
          (outcomes.includes('created') || skippedUntilMs.size > skipped);
      }
      return total;
    },

    /**
     * Creates tasks as their marks become due, until it is stopped.
     * @param idlePollMs how often it polls while no mark is due
     */
    start(idlePollMs: number): RunningWork {
      let isAnyDue = false;
      /** Whether this process created a task the last time that it tried other processes' marks. */
      let isNeeded = false;
      const name = 'task creation';
      const startOwning = () =>
        startDueWork({
          name,
          async pass(signal) {
            const atMs = clock.nowMs();
            const fromMs = transactions.searchFromMs?.();
            let marks = await openMarks(atMs, fromMs);
            // A running publisher creates its own tasks. Other processes neither race with it nor
            // load Cloud Tasks' client.
            const areForeign = marks.length > 0 && !marks.some(({ id }) => own.hasMark(id));
            if (areForeign && !isNeeded) {
              await afterGrace(signal);
              marks = signal.aborted ? [] : await openMarks(atMs, fromMs);
            }
            isAnyDue = marks.length > 0;
            const hasCreated = !signal.aborted && (await createAll(marks)).includes('created');
            if (areForeign) isNeeded = hasCreated;
            return hasCreated;
          },
          watch: transactions.watch,
          isWatchExact: true,
          pollMs: () =>
            isAnyDue ? retryMs : Math.max(Math.min(idlePollMs, nextSkippedInMs()), retryMs),
          clock,
          log,
        });
      if (!parts.fleet) return startOwning();
      duty = startMarkDuty(parts.fleet, {
        name,
        system: { ...parts.system, clock },
        log,
        watch: transactions.watch,
        startOwning,
        // The owner waits for one grace period itself.
        abandoned: () => openMarks(clock.nowMs() - 2 * graceMs),
        create: async (marks) => (await createAll(marks)).filter((one) => one === 'created').length,
      });
      return duty;
    },

    /**
     * Creates the tasks of this process's marks, also of claimed ones.
     * @throws the first failure, after all were tried
     */
    async flush(signal: AbortSignal, onProgress: () => void, written = own): Promise<void> {
      if (!written.hasMarks()) return;
      const marks = await marksDue(
        clock.nowMs() + horizonMs,
        ({ id }) => written.hasMark(id),
        Number.POSITIVE_INFINITY,
        written.marksFromMs?.(),
      );
      const create = async (mark: TaskMark) => {
        const record = await entryOf(mark);
        if (record) {
          const scheduler = queues.includes(record.queue) ? schedulerOf(mark, record) : undefined;
          await finishMarkedEntry({ ...parts, transactions, scheduler }, record, mark.id);
        }
        duty?.tried(mark.id);
        onProgress();
      };
      const results: PromiseSettledResult<void>[] = [];
      while (marks.length > 0 && !signal.aborted)
        results.push(...(await Promise.allSettled(marks.splice(0, marksAtOnce).map(create))));
      for (const result of results) if (result.status === 'rejected') throw result.reason;
    },
  };
}
