import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { Cursor } from '../../../src/shared/fifo/cursor.ts';
import type { FifoTransactions } from '../../../src/shared/fifo/store.ts';
import type { KeyStores } from '../../support/setups/transactional-dedup.ts';

/** What a handler writes in its transaction. */
export type Effects = string[];

/**
 * In-memory transactions for `transactionalFifo`. The handler's writes, the deduplication records and the
 * stream's position commit atomically.
 */
export function memoryTransactions(cursors: RecordStore<Cursor>) {
  const effects: Effects = [];
  const markers = new Map<string, DedupRecord>();
  const transactions: FifoTransactions<Effects> = {
    async transact(cursorKey, work) {
      const kept: (() => void)[] = [];
      const begin = () => {
        const written: Effects = [];
        const marked = new Map<string, DedupRecord>();
        return {
          transaction: written,
          marker: async (id: string) => {
            const record = markers.get(id);
            return record && { record, version: '1', writtenAtMs: 0, nowMs: 0 };
          },
          mark: async (id: string, record: DedupRecord) => void marked.set(id, record),
          isStale: () => false,
          discard: async () => {},
          keep: async () =>
            void kept.push(() => {
              effects.push(...written);
              for (const [id, record] of marked) markers.set(id, record);
            }),
        };
      };
      const { cursor, expected } = await work({ begin });
      const put = await cursors.put(cursorKey, cursor, expected, 'forever');
      if (!('version' in put))
        throw Object.assign(new Error('the cursor has changed'), { code: 9 });
      for (const apply of kept) apply();
      return 'committed';
    },
  };
  /** Stubs for failures and for messages without a stream, which these tests do not have. */
  const unused = () => Promise.reject(new Error('no failure, and no message without a stream'));
  const keyStores: KeyStores<Effects> = {
    records: { get: async () => undefined, put: unused },
    batchTransactions: { transact: unused },
  };
  return { effects, transactions, keyStores };
}
