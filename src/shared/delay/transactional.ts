import { type RunningWork, startDueWork } from '../core/due-work.ts';
import { textOf } from '../core/errors.ts';
import type { Scheduler, Stored } from '../core/ports.ts';
import { isReadable, settledGet } from '../core/records.ts';
import { inTimeOf, timed } from '../core/time.ts';
import { contentOf } from './attributes.ts';
import { decideSchedule } from './decide.ts';
import { armEntry, type DelayRequest, type EntryParts, publishOwed, wantedOf, withoutOlderOwed } from './entries.ts';
import { type DelayRecord, ledgerKeyOf } from './ledger.ts';
import { timedPayloads } from './payloads.ts';
import type { ReleaseTarget } from './tasks.ts';

/** Says that an entry was written in a transaction, and that its task is still to be made (**wire**). */
export type TaskMark = {
  readonly id: string;
  readonly entryKey: string;
  readonly attempts: number;
  /** The release that the task must call: its publisher's. Absent in marks of 0.2.0. */
  readonly release?: ReleaseTarget;
};

/** What stands under an id, and the store's clock. */
export type LookedUp = { readonly nowMs: number; readonly stored: Stored<DelayRecord> | undefined };

/** The ledger in transactions of the user's own. */
export interface DelayTransactions<Transaction> {
  /** The store's wall clock, by which marks are due. */
  readonly nowMs: () => number;
  /** Reads of the transaction, in the order of the keys. @throws what the transaction throws, RECORD_UNREADABLE */
  lookWithin(transaction: Transaction, keys: readonly string[]): Promise<readonly LookedUp[]>;
  /** Writes an entry in place of what stands there, and beside it a mark of its own, which is due at `dueAtMs`. */
  setWithin(transaction: Transaction, record: DelayRecord, markId: string, dueAtMs: number, release?: ReleaseTarget): void;
  /** Marks that are due, the longest due first. @throws STORE_UNAVAILABLE */
  marks(nowMs: number, limit: number): Promise<readonly TaskMark[]>;
  /** Puts a mark off, with one attempt more. @returns whether this caller did; another one may have come first. @throws STORE_UNAVAILABLE */
  claim(mark: TaskMark, dueAtMs: number): Promise<boolean>;
  /** Removes a mark; one that is not there is fine. @throws STORE_UNAVAILABLE */
  unmark(id: string): Promise<void>;
  /** Tells, now and at each change, when the next mark is due, of those that are due at `fromMs` or later; returns the end. */
  watch(fromMs: number, onNext: (dueAtMs: number | undefined) => void, onError: (error: unknown) => void): () => void;
}

export type DelaysWithinParts<Transaction> = EntryParts & {
  readonly transactions: DelayTransactions<Transaction>;
  /** What the tasks of this process call. */
  readonly release: ReleaseTarget;
  /** Creates tasks that call another process's release. */
  readonly schedulerFor: (release: ReleaseTarget) => Scheduler;
};

/** An entry that was written in a transaction, which may not have committed. */
export type WrittenEntry = { readonly record: DelayRecord; readonly markId: string };

/** Who wrote an entry in a transaction of its own makes the task itself, and has so long before others do. */
const ownMs = 5_000;
/** Who claims a mark has so long; each further attempt waits twice as long, and no longer than the last of these. */
const claimMs = 30_000;
const longestClaimMs = 300_000;
const marksAtOnce = 100;
const pollMs = 10_000;

/**
 * Delays messages in transactions of the user's own. The entry commits with the user's documents, so from the commit on it can be cancelled. Its task cannot
 * be made before, so a mark commits too: whoever runs `startTaskMaking` makes the task.
 */
export function createDelaysWithin<Transaction>(given: DelaysWithinParts<Transaction>) {
  const { system, log, storeTimeoutMs } = given;
  const { clock } = inTimeOf(given.transactions, system);
  const transactions = timed(given.transactions, clock, storeTimeoutMs);
  const parts = { ...given, payloads: given.payloads && timedPayloads(given.payloads, system, storeTimeoutMs) };

  /** Makes the task of an entry, unless it has ended, and removes the mark. @throws STORE_UNAVAILABLE, SERVICE_UNAVAILABLE */
  const makeTask = async (record: DelayRecord, markId: string, scheduler = parts.scheduler): Promise<void> => {
    if (record.state === 'pending') await armEntry(scheduler, record);
    // Whoever cancelled it, or replaced a number, may have died before the number went back.
    await publishOwed(parts, record.owed);
    await transactions.unmark(markId);
  };

  const makeTaskOf = async (mark: TaskMark): Promise<boolean> => {
    const waitMs = Math.min(claimMs * 2 ** mark.attempts, longestClaimMs);
    if (!(await transactions.claim(mark, clock.nowMs() + waitMs))) return false;
    const stored = await settledGet({ ...parts, store: parts.ledger }, mark.entryKey);
    if (stored && !isReadable(stored.record)) return false;
    if (stored) await makeTask(stored.record, mark.id, mark.release && given.schedulerFor(mark.release));
    else await transactions.unmark(mark.id);
    return true;
  };

  /** @returns whether a task was made or a mark removed. @throws STORE_UNAVAILABLE */
  const makeTasksDue = async (atMs: number, signal?: AbortSignal): Promise<boolean> => {
    const marks = await transactions.marks(atMs, marksAtOnce);
    const made = marks.map(async (mark) => {
      if (signal?.aborted) return false;
      return makeTaskOf(mark).catch((error: unknown) => {
        log.warn({ reason: textOf(error) }, 'the task of a delayed message is not made yet; it will be tried again');
        return false;
      });
    });
    return (await Promise.all(made)).includes(true);
  };

  /** When the latest mark is due that this process wrote in a user's transaction. */
  let lastWrittenAtMs: number | undefined;

  /** Never throws: what is left is done by the next process. */
  const makeRemainingTasks = async (): Promise<void> => {
    try {
      while (lastWrittenAtMs !== undefined && (await makeTasksDue(lastWrittenAtMs)));
    } catch (error) {
      log.warn({ reason: textOf(error) }, 'could not check for delayed messages without a task before closing; the next process checks');
    }
  };

  return {
    /** Reads of the transaction: they come before its first write. */
    look: (transaction: Transaction, ids: readonly string[]): Promise<readonly LookedUp[]> =>
      ids.length === 0 ? Promise.resolve([]) : given.transactions.lookWithin(transaction, ids.map(ledgerKeyOf)),

    /**
     * Writes what is asked for in place of what stood under its id.
     * @param isOwn the caller makes the task once the transaction has committed, by `makeTask`
     * @throws MESSAGE_TOO_LARGE, STORE_UNAVAILABLE, SERVICE_UNAVAILABLE
     */
    async write(
      transaction: Transaction,
      { nowMs, stored }: LookedUp,
      request: Omit<DelayRequest, 'instr' | 'recurrence'>,
      isOwn: boolean,
    ): Promise<WrittenEntry> {
      const instr = { publishTimeMs: nowMs, messageId: '', key: system.randomId(), content: contentOf(request.message) };
      const decision = decideSchedule(stored, await wantedOf(parts, { ...request, instr, recurrence: null }, nowMs));
      const record = await withoutOlderOwed(parts, decision.record, stored?.record);
      const markId = system.randomId();
      given.transactions.setWithin(transaction, record, markId, nowMs + (isOwn ? ownMs : 0), given.release);
      if (!isOwn) lastWrittenAtMs = Math.max(lastWrittenAtMs ?? 0, nowMs);
      return { record, markId };
    },

    /** Never throws: what cannot be done now is done by `startTaskMaking`, here or elsewhere. */
    async makeTask({ record, markId }: WrittenEntry): Promise<void> {
      await makeTask(record, markId).catch((error: unknown) =>
        log.warn({ delayId: record.id, reason: textOf(error) }, 'the task of a delayed message is not made yet; it will be tried again'),
      );
    },

    /**
     * Makes the tasks of entries that were written in transactions. Any number of processes may. `stop` first makes the tasks of the entries that
     * this process wrote.
     */
    startTaskMaking(): RunningWork {
      const work = startDueWork({
        name: 'the making of tasks',
        pass: (signal) => makeTasksDue(clock.nowMs(), signal),
        watch: (fromMs, onNext, onError) => given.transactions.watch(fromMs, onNext, onError),
        pollMs: () => pollMs,
        clock,
        log,
      });
      return { stop: () => work.stop().then(makeRemainingTasks) };
    },
  };
}

export type DelaysWithin<Transaction> = ReturnType<typeof createDelaysWithin<Transaction>>;
