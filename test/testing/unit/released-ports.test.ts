import { describe, test } from 'vitest';
import type { FifoTransactions, Step } from '../../../src/entry/index.ts';
import { fifoTransactionsContract } from '../../../src/testing/contracts/fifo-transactions.ts';
import { memoryFifoStore } from '../../../src/testing/memory.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

describe('FifoTransactions whose steps are synchronous and have no discard, as in 0.2.0', () =>
  fifoTransactionsContract<string[]>({ test }, () => {
    const store = memoryFifoStore(manualSystem().clock);
    let committed = {
      effects: [] as string[],
      markers: new Map<string, Parameters<Step<unknown>['mark']>[1]>(),
    };
    const transactions: FifoTransactions<string[]> = {
      async transact(key, work) {
        const kept = structuredClone(committed);
        const begin = (): Step<string[]> => {
          const own: typeof committed = { effects: [], markers: new Map() };
          return {
            transaction: own.effects,
            async marker(id) {
              const record = kept.markers.get(id);
              return record && { record, version: '1', writtenAtMs: 0, nowMs: 0 };
            },
            mark: (id, record) => own.markers.set(id, record),
            isStale: () => false,
            keep() {
              kept.effects.push(...own.effects);
              for (const [id, record] of own.markers) kept.markers.set(id, record);
            },
          };
        };
        const { cursor, expected, ...change } = await work({ begin });
        if ('conflict' in (await store.beside(change).put(key, cursor, expected, 'forever')))
          return 'contended';
        committed = kept;
        return 'committed';
      },
    };
    return {
      store,
      transactions,
      write: (effects, id) => effects.push(id),
      isWritten: async (id) => committed.effects.includes(id),
    };
  }));
