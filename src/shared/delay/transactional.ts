import { textOf } from '../core/errors.ts';
import { logFailure } from '../core/log-failure.ts';
import type { PayloadStore, Stored, System } from '../core/ports.ts';
import { withStoreClock, withStoreTimeouts } from '../core/time.ts';
import type { DueTimes } from '../execution/scheduling/standby-checks.ts';
import { allEnded } from '../outbox/transaction-calls.ts';
import { contentOf } from './attributes.ts';
import { cancelMarkSuffix, decideCancelWithin, decideSchedule, markNeedsTask } from './decide.ts';
import {
  createEntryTask,
  type DelayRequest,
  type EntryParts,
  flushOlderTombstones,
  publishPendingTombstones,
  requestedEntryOf,
  taskNamesOf,
  warnIfOtherTopicEnds,
} from './entries.ts';
import { type DelayRecord, ledgerKeyOf } from './ledger.ts';
import { timedPayloads } from './payloads.ts';
import type { ReleaseTarget } from './tasks.ts';

/**
 * Records that a ledger entry was written in a transaction, and still needs its task or its
 * tombstones (**wire**).
 */
export type TaskMark = {
  readonly id: string;
  readonly entryKey: string;
  readonly attempts: number;
  /**
   * The publisher's release service, which the task must call. Absent in the mark of a
   * cancellation. Any stored mark may lack it.
   */
  readonly release?: ReleaseTarget;
};

/**
 * The entry stored under an id, and the store's clock. `isUncommitted`: the reading transaction
 * wrote that entry itself.
 */
export type LookedUp = {
  readonly nowMs: number;
  readonly stored: Stored<DelayRecord> | undefined;
  readonly isUncommitted?: boolean;
};

/** Access to the ledger inside the user's transactions. */
export interface DelayTransactions<Transaction> {
  /** The store's wall clock, which decides when marks are due. */
  readonly nowMs: () => number;
  /**
   * Reads the entries in the transaction, its own writes included, in the order of the keys.
   * @throws what the transaction throws, RECORD_UNREADABLE
   */
  lookWithin(transaction: Transaction, keys: readonly string[]): Promise<readonly LookedUp[]>;
  /** Creates or replaces an entry, and creates a mark for it that is due at `dueAtMs`. */
  setWithin(
    transaction: Transaction,
    record: DelayRecord,
    markId: string,
    dueAtMs: number,
    release?: ReleaseTarget,
  ): Promise<void>;
  /** Stores large bodies in the transaction, for a store that would otherwise need a second connection. */
  payloadsWithin?(transaction: Transaction): PayloadStore;
  /**
   * The marks that are due, earliest first.
   * @param fromMs a result of `searchFromMs`
   * @throws STORE_UNAVAILABLE
   */
  marks(nowMs: number, limit: number, fromMs?: number): Promise<readonly TaskMark[]>;
  /** As `StreamStore.searchFromMs`. */
  searchFromMs?(): number | undefined;
  /**
   * Postpones a mark and counts an attempt.
   * @returns false if another caller changed the mark first.
   * @throws STORE_UNAVAILABLE
   */
  claim(mark: TaskMark, dueAtMs: number): Promise<boolean>;
  /** Removes a mark, if it exists. @throws STORE_UNAVAILABLE */
  unmark(id: string): Promise<void>;
  /**
   * Reports the earliest due time at or after `fromMs`, as `StreamStore.watch` does.
   * @returns a function that stops watching
   */
  watch: DueTimes['watch'];
}

type DelaysWithinParts<Transaction> = EntryParts & {
  readonly transactions: DelayTransactions<Transaction>;
  /** The release service that this process's tasks call. */
  readonly release: ReleaseTarget;
};

type Request = {
  readonly found: LookedUp;
  readonly request: Omit<DelayRequest, 'instr' | 'recurrence'>;
};

/** An entry that was written in a transaction, which may not have committed. */
export type WrittenEntry = { readonly record: DelayRecord; readonly markId: string };

/**
 * After a transaction of the toolkit's own, the publisher has this long to create the task before
 * other processes try.
 */
const ownMs = 5_000;

/**
 * Does what had to wait for the commit of an entry, and removes the entry's mark.
 * @param parts without a scheduler, the task of a cancelled entry stays, and does nothing when it
 * is due; a mark that needs a task stays too
 * @throws STORE_UNAVAILABLE, SERVICE_UNAVAILABLE
 */
export async function finishMarkedEntry(
  parts: Pick<EntryParts, 'publisher' | 'log'> & {
    readonly scheduler: EntryParts['scheduler'] | undefined;
    readonly transactions: Pick<DelayTransactions<unknown>, 'unmark'>;
  },
  record: DelayRecord,
  markId: string,
): Promise<void> {
  const { scheduler, transactions, log } = parts;
  if (markNeedsTask(markId, record)) {
    if (!scheduler) return;
    // Protection: a mark is deleted only after its task exists.
    await createEntryTask(scheduler, record);
  }
  await publishPendingTombstones(parts, record.owed);
  if (scheduler && record.state === 'cancelled')
    await Promise.all(
      taskNamesOf(record, record.instr.publishTimeMs).map((name) => scheduler.remove(name)),
    ).catch(
      logFailure(
        log,
        'debug',
        'could not delete the task of a cancelled message; the task will publish nothing',
        { delayId: record.id },
      ),
    );
  await transactions.unmark(markId);
}

/**
 * Cancels a delayed message inside the user's transaction. Nothing outside the database changes
 * before the commit, so after a rollback the message is still due.
 * @returns the answer, and the entry as it was before
 */
export async function cancelWithin<Transaction>(
  transactions: DelayTransactions<Transaction>,
  { randomId }: Pick<System, 'randomId'>,
  transaction: Transaction,
  id: string,
) {
  const [found] = (await transactions.lookWithin(transaction, [ledgerKeyOf(id)])) as [LookedUp];
  const ids = { opId: randomId(), incarnation: randomId() };
  const { outcome, write } = decideCancelWithin(id, found, ids);
  if (write)
    await transactions.setWithin(transaction, write, randomId() + cancelMarkSuffix, found.nowMs);
  return { outcome, before: found.stored?.record };
}

/**
 * Delays messages inside the user's transactions. The entry commits with the user's data and can be
 * cancelled from then on. Its task cannot be created before the commit, so a mark commits too, and
 * any process may create the task (`missing-tasks.ts`).
 */
export function createDelaysWithin<Transaction>(given: DelaysWithinParts<Transaction>) {
  const { system, log, storeTimeoutMs } = given;
  const { clock } = withStoreClock(given.transactions, system);
  const transactions = withStoreTimeouts(given.transactions, clock, storeTimeoutMs);
  const parts = {
    ...given,
    payloads: given.payloads && timedPayloads(given.payloads, system, storeTimeoutMs),
  };

  const recordOf = async (transaction: Transaction, { found, request }: Request) => {
    const { nowMs, stored, isUncommitted } = found;
    const instr = {
      publishTimeMs: nowMs,
      messageId: '',
      key: system.randomId(),
      content: contentOf(request.message),
    };
    const payloads =
      parts.payloads && (given.transactions.payloadsWithin?.(transaction) ?? parts.payloads);
    const { record } = decideSchedule(
      stored,
      await requestedEntryOf(
        { ...parts, payloads },
        { ...request, instr, recurrence: null },
        nowMs,
      ),
    );
    // A tombstone for what this transaction replaced must wait for the commit: after a rollback
    // that message is still due.
    return isUncommitted ? record : flushOlderTombstones(parts, record, stored?.record);
  };

  return {
    look: (transaction: Transaction, ids: readonly string[]): Promise<readonly LookedUp[]> =>
      given.transactions.lookWithin(transaction, ids.map(ledgerKeyOf)),

    /**
     * Writes the requested entries, each replacing any earlier entry of its id. The writes start
     * together, so a store can send them in one statement.
     * @param isOwn the caller calls `makeTask` after the commit
     * @throws MESSAGE_TOO_LARGE, STORE_UNAVAILABLE, SERVICE_UNAVAILABLE
     */
    async write(
      transaction: Transaction,
      requests: readonly Request[],
      isOwn: boolean,
    ): Promise<WrittenEntry[]> {
      const planned: (WrittenEntry & { readonly found: LookedUp })[] = [];
      for (const one of requests)
        planned.push({
          ...one,
          record: await recordOf(transaction, one),
          markId: system.randomId(),
        });
      await allEnded(
        planned.map(async ({ found, record, markId }) =>
          given.transactions.setWithin(
            transaction,
            record,
            markId,
            found.nowMs + (isOwn ? ownMs : 0),
            given.release,
          ),
        ),
      );
      for (const { found, record } of planned)
        warnIfOtherTopicEnds(log, found.stored?.record, record);
      return planned.map(({ record, markId }) => ({ record, markId }));
    },

    /**
     * Never throws: after a failure the mark stays, for this process or another.
     * @returns whether the task exists
     */
    async makeTask({ record, markId }: WrittenEntry): Promise<boolean> {
      try {
        await finishMarkedEntry({ ...parts, transactions }, record, markId);
        return true;
      } catch (error) {
        log.warn(
          { delayId: record.id, reason: textOf(error) },
          'could not create the task of a delayed message; it will be retried',
        );
        return false;
      }
    },
  };
}

export type DelaysWithin<Transaction> = ReturnType<typeof createDelaysWithin<Transaction>>;
