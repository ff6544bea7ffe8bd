import type { Clock, PayloadRef, PayloadStore } from '../shared/core/ports.ts';
import type {
  DelayLedger,
  DelayRecord,
  DelayState,
  LedgerPageCursor,
  Listed,
} from '../shared/delay/ledger.ts';
import { chunkId, chunksOf, isPayload } from '../shared/delay/payloads.ts';
import type { LatenessHour, LatenessStore } from '../shared/delay/status.ts';
import { memoryRecordStore } from './memory.ts';

/** An in-memory delay ledger for tests. */
export function memoryDelayLedger(clock: Pick<Clock, 'nowMs'>): DelayLedger {
  const records = memoryRecordStore<DelayRecord>(clock);
  const keys = new Set<string>();
  const entries = async (state: DelayState): Promise<Listed[]> => {
    const found = await Promise.all(
      [...keys].map(async (key) => ({ key, stored: await records.get(key) })),
    );
    return found
      .flatMap(({ key, stored }) => (stored?.record.state === state ? [{ key, stored }] : []))
      .sort((a, b) => compared(pageOf(a), pageOf(b)));
  };
  return {
    get: records.get,
    async put(key, ...rest) {
      keys.add(key);
      return records.put(key, ...rest);
    },
    look: async (key) => ({ nowMs: clock.nowMs(), stored: await records.get(key) }),
    async inState(state, limit, after) {
      const found = await entries(state);
      return found.filter((entry) => !after || compared(pageOf(entry), after) > 0).slice(0, limit);
    },
    waitingWithKey: async (key) =>
      [...(await entries('pending')), ...(await entries('releasing'))]
        .map(({ stored }) => stored.record)
        .filter((record) => record.key === key),
    async count(state, dueBeforeMs = Number.POSITIVE_INFINITY) {
      return (await entries(state)).filter(({ stored }) => stored.record.dueAtMs < dueBeforeMs)
        .length;
    },
  };
}

const pageOf = ({ key, stored }: Listed): LedgerPageCursor => ({
  key,
  dueAtMs: stored.record.dueAtMs,
});
const compared = (a: LedgerPageCursor, b: LedgerPageCursor): number =>
  a.dueAtMs - b.dueAtMs || (a.key < b.key ? -1 : a.key > b.key ? 1 : 0);

/** An in-memory store of lateness counts for tests. */
export function memoryLatenessStore(): LatenessStore {
  const hours = new Map<string, LatenessHour>();
  return {
    put: async (hour) => void hours.set(`${hour.hourAtMs} ${hour.counter}`, hour),
    since: async (fromMs) =>
      [...hours.values()]
        .filter(({ hourAtMs }) => hourAtMs >= fromMs)
        .map(({ counts }) => ({ ...counts })),
  };
}

/** An in-memory payload store for tests. It keeps expired payloads, as Firestore may. */
export function memoryPayloadStore(): PayloadStore {
  const payloads = new Map<string, Uint8Array>();
  /**
   * The key of a payload. Throws for an id that is too long for Firestore, by building the last
   * chunk's document id, which is the longest.
   */
  const keyOf = (ref: PayloadRef) => {
    chunkId(ref, chunksOf(ref) - 1);
    return ref.id;
  };
  return {
    put: async (ref, bytes) => void payloads.set(keyOf(ref), Uint8Array.from(bytes)),
    async get(ref) {
      const bytes = payloads.get(keyOf(ref));
      return bytes && isPayload(ref, bytes) ? Uint8Array.from(bytes) : undefined;
    },
    remove: async (ref) => void payloads.delete(keyOf(ref)),
  };
}
