import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { KeyStores } from '../../support/setups/transactional-dedup.ts';

/** Optimistic transactions for one key at a time: a conflicting write gives `contended`. */
export const memoryKeyStores = (records: RecordStore<DedupRecord>): KeyStores<undefined> => ({
  records,
  batchTransactions: {
    async transact(ids, work) {
      const markers = await Promise.all(ids.map((id) => records.get(id)));
      const [write] = (await work(markers, undefined))?.records ?? [];
      if (!write) return 'nothing';
      const { documentId, record, keepMs, expected = markers[0]?.version ?? 'absent' } = write;
      const put = await records.put(documentId, record, expected, keepMs);
      return 'version' in put ? 'committed' : 'contended';
    },
  },
});
