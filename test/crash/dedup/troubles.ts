import type { Transaction } from '@google-cloud/firestore';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { InboxStore } from '../../../src/shared/dedup/inbox.ts';
import type { LateWrite, Trouble } from './plan.ts';

export type Troubled = {
  /** Resolves when the test lets the process go on, the first time; at once then. */
  held(): Promise<void>;
  /** Resolves when its delivery has its first verdict. */
  readonly givenUp: Promise<void>;
  /** Lets the store timeout of the call in progress pass. */
  timeOut(): Promise<void>;
  /** Tells of a write that was sent and has not arrived. */
  heldBack(write: LateWrite): void;
};

const never = new Promise<never>(() => {});

/**
 * A store that is silent to one kind of write, or whose answer to the claim is read by a process
 * that was frozen meanwhile.
 */
export function troubledStore(
  store: RecordStore<DedupRecord>,
  trouble: Trouble,
  { held, timeOut, heldBack }: Troubled,
): RecordStore<DedupRecord> {
  let heldWrites = 0;
  return {
    ...store,
    async put(key, record, expected, keepMs) {
      const isClaim = record.state === 'running' && expected === 'absent';
      const isRenewal = record.state === 'running' && expected !== 'absent';
      // Each renewal, so that none but the first can have landed when the run ends.
      if (
        (trouble === 'late renewal' && isRenewal) ||
        (trouble === 'late claim' && isClaim && heldWrites === 0)
      ) {
        const isFirst = heldWrites++ === 0;
        await timeOut();
        if (isFirst) heldBack({ key, record, expected, keepMs });
        await never;
      }
      const result = await store.put(key, record, expected, keepMs);
      if (trouble === 'frozen between its claim and its handler' && isClaim) await held();
      return result;
    },
  };
}

/** A commit of an effect is sent when its delivery was given up. */
export function troubledInbox(
  store: InboxStore<Transaction>,
  trouble: Trouble,
  { timeOut, givenUp }: Troubled,
): InboxStore<Transaction> {
  if (trouble !== 'late commit') return store;
  return {
    ...store,
    transact: (key, work, keepMs) =>
      store.transact(
        key,
        async (marker, transaction) => {
          const write = await work(marker, transaction);
          if (write?.state !== 'done') return write;
          await timeOut();
          await givenUp;
          return write;
        },
        keepMs,
      ),
  };
}
