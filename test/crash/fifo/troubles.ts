import type { Clock, RecordStore } from '../../../src/shared/core/ports.ts';
import type { Cursor } from '../../../src/shared/fifo/cursor.ts';
import type { FifoStore } from '../../../src/shared/fifo/store.ts';
import { givesUpAfterMs, type LateWrite, leaseMs, type Trouble } from './plan.ts';

export type Troubled = {
  /** Resolves when the test lets the process go on. */
  held(): Promise<void>;
  /** Tells of a write that was sent and has not arrived. */
  heldBack(write: LateWrite): void;
};

const never = new Promise<never>(() => {});

/**
 * What is written beside the cursor is a commit, and arrives; of the other writes the first claims
 * the stream, and those of its run renew it.
 */
export function troubledFifo(
  store: FifoStore,
  trouble: Trouble | undefined,
  { held, heldBack }: Troubled,
): FifoStore {
  let claim: Cursor | undefined;
  let heldWrites = 0;
  let lateRunId: string | undefined;
  return {
    ...store,
    beside(change) {
      const besides = store.beside(change);
      return {
        get: besides.get,
        async put(key, record, expected, keepMs) {
          if (trouble !== 'late commit' || heldWrites++ > 0)
            return besides.put(key, record, expected, keepMs);
          lateRunId = claim?.runId;
          heldBack({ key, record, expected, keepMs, unpark: change.unpark });
          return never;
        },
      };
    },
    async put(key, record, expected, keepMs) {
      // A run frees its stream right after a commit without an answer. That write would race with
      // the late one.
      if (record.runId === '' && record.opId === lateRunId) await never;
      if (claim?.runId !== record.runId) claim = record;
      // It may be sent again.
      const isClaim = record.rev === claim.rev;
      // Each renewal, so that none but the first can have landed when the number is committed.
      if (
        (trouble === 'late claim' && isClaim && heldWrites === 0) ||
        (trouble === 'late renewal' && !isClaim && record.runId === claim.runId)
      ) {
        if (heldWrites++ === 0) heldBack({ key, record, expected, keepMs, unpark: [] });
        await never;
      }
      try {
        return await store.put(key, record, expected, keepMs);
      } finally {
        if (trouble === 'frozen between its claim and its handler' && isClaim) await held();
      }
    },
  };
}

const shareOfLate = 0.03;

/**
 * Now and then a write of a cursor, be it a claim, a renewal or a commit, lands only when its run
 * has given it up; some after the lease of that run.
 */
export function lateFifo(clock: Clock, random: () => number): (store: FifoStore) => FifoStore {
  const lateWrites = (
    cursors: Pick<RecordStore<Cursor>, 'put'>,
  ): Pick<RecordStore<Cursor>, 'put'> => ({
    put(...args) {
      if (random() >= shareOfLate) return cursors.put(...args);
      clock.after(
        givesUpAfterMs + random() * leaseMs,
        () => void cursors.put(...args).catch(() => {}),
      );
      return never;
    },
  });
  return (store) => ({
    ...store,
    ...lateWrites(store),
    beside: (change) => ({ get: store.get, ...lateWrites(store.beside(change)) }),
  });
}
