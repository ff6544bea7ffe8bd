import { tombstoneFor } from '../core/forwarded-messages.ts';
import { hash } from '../core/message.ts';
import type { PayloadStore, Stored, System } from '../core/ports.ts';
import { unorderedEntry } from '../outbox/decide.ts';
import { type StreamStore, unorderedIdOf } from '../outbox/store.ts';
import { allEnded } from '../outbox/transaction-calls.ts';
import { decideCancelWithin, decideSchedule, numberOf, wasScheduled } from './decide.ts';
import { type KeyedEntry, refuseKeyAsId } from './decide-ids.ts';
import {
  type CallRequest,
  type EntryParts,
  requestedEntryOf,
  requestOfCall,
  warnIfScheduleEnds,
} from './entries.ts';
import { attributesOf, type DelayRecord, ledgerKeyOf, readable } from './ledger.ts';
import { timedPayloads } from './payloads.ts';

/** The entry stored under an id, and the store's clock. */
export type LookedUp = { readonly nowMs: number; readonly stored: Stored<DelayRecord> | undefined };

/** Access to the ledger inside transactions. */
export interface DelayTransactions<Transaction> {
  /**
   * Reads the entries in the transaction, its own writes included, in the order of the keys.
   * @throws what the transaction throws, RECORD_UNREADABLE
   */
  lookWithin(transaction: Transaction, keys: readonly string[]): Promise<readonly LookedUp[]>;
  /** As `DelayLedger.waitingWithKey`. It locks nothing, and needs no second connection. */
  waitingWithKey(transaction: Transaction, key: string): Promise<readonly KeyedEntry[]>;
  /** Creates or replaces an entry. */
  setWithin(transaction: Transaction, record: DelayRecord): Promise<void>;
  /** Stores large bodies in the transaction, for a store that would otherwise need a second connection. */
  payloadsWithin?(transaction: Transaction): PayloadStore;
}

export type WithinStores<Transaction> = {
  readonly delayTransactions: DelayTransactions<Transaction>;
  readonly streams: Pick<StreamStore<Transaction>, 'setWithin'>;
};

/**
 * The key of a tombstone in the outbox (**wire**). It is not the message's key, under which the
 * tools would report the message as published.
 */
export const tombstoneKeyOf = (of: Pick<DelayRecord, 'target' | 'seqRef'>): string =>
  `ptk-tombstone~${hash(numberOf(of))}`;

/**
 * Writes an entry, and moves the tombstones that it owes to the outbox. They must wait for the
 * commit, because after a rollback their messages are still due.
 */
async function writeWithin<Transaction>(
  { delayTransactions, streams }: WithinStores<Transaction>,
  transaction: Transaction,
  record: DelayRecord,
  nowMs: number,
): Promise<void> {
  const tombstones = record.owed.map((owed) => {
    const message = tombstoneFor(owed.key, owed.seqRef, owed.reason, attributesOf(owed));
    const key = tombstoneKeyOf(owed);
    return unorderedEntry({ stream: '', topic: owed.target, key, message }, nowMs);
  });
  await allEnded([
    delayTransactions.setWithin(transaction, { ...record, owed: [] }),
    // Protection: a transaction stores the tombstones of the messages that it ends.
    ...tombstones.map((entry) => streams.setWithin(transaction, unorderedIdOf(entry, ''), entry)),
  ]);
}

/**
 * Cancels a delayed message inside a transaction. Nothing outside the database changes before the
 * commit, so after a rollback the message is still due.
 * @param generation if the message has another one, nothing is done
 * @throws MALFORMED_MESSAGE if the id is the key of a waiting message
 */
export async function cancelWithin<Transaction>(
  stores: WithinStores<Transaction>,
  { randomId }: Pick<System, 'randomId'>,
  transaction: Transaction,
  id: string,
  generation?: number,
): Promise<'cancelled' | 'tooLate' | 'unknown' | 'changed'> {
  const { delayTransactions: ledger } = stores;
  const [found] = (await ledger.lookWithin(transaction, [ledgerKeyOf(id)])) as [LookedUp];
  const before = found.stored && readable(found.stored);
  if (generation !== undefined && before?.generation !== generation) return 'changed';
  if (!wasScheduled(before)) refuseKeyAsId(id, await ledger.waitingWithKey(transaction, id));
  const ids = { opId: randomId(), incarnation: randomId() };
  const { outcome, write } = decideCancelWithin(id, found, ids);
  if (write) await writeWithin(stores, transaction, write, found.nowMs);
  return outcome;
}

/**
 * Delays messages inside transactions. An entry commits with the user's data, and can be cancelled
 * from then on. Its task, if it gets one, follows the commit.
 */
export function createDelaysWithin<Transaction>(given: EntryParts & WithinStores<Transaction>) {
  const { delayTransactions: ledger, system, log, storeTimeoutMs } = given;
  const timed = given.payloads && timedPayloads(given.payloads, system, storeTimeoutMs);

  return {
    look: (transaction: Transaction, ids: readonly string[]): Promise<readonly LookedUp[]> =>
      ledger.lookWithin(transaction, ids.map(ledgerKeyOf)),

    /**
     * Writes the requested entries, each replacing any earlier entry of its id. The writes start
     * together, so a store can send them in one statement.
     * @returns the entry of each request, and whether the request only repeated it
     * @throws MESSAGE_TOO_LARGE, STORE_UNAVAILABLE
     */
    async write(
      transaction: Transaction,
      requests: readonly { readonly found: LookedUp; readonly request: CallRequest }[],
    ): Promise<{ readonly record: DelayRecord; readonly isRepeat: boolean }[]> {
      const payloads = timed && (ledger.payloadsWithin?.(transaction) ?? timed);
      const planned = [];
      for (const { found, request } of requests) {
        const { nowMs, stored } = found;
        const call = requestOfCall(system, request, nowMs);
        const wanted = await requestedEntryOf({ ...given, payloads }, call, nowMs);
        const { kind, record } = decideSchedule(stored, wanted);
        warnIfScheduleEnds(log, stored?.record, record);
        planned.push({ record, nowMs, isRepeat: kind !== 'write' });
      }
      // A repeat is written too, so that it gets the task that the first call may not have created.
      await allEnded(
        planned.map(({ record, nowMs }) => writeWithin(given, transaction, record, nowMs)),
      );
      return planned;
    },
  };
}

export type DelaysWithin<Transaction> = ReturnType<typeof createDelaysWithin<Transaction>>;
