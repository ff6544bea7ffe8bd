import type { Stored } from '../../shared/core/ports.ts';
import type { Cursor } from '../../shared/fifo/cursor.ts';
import type { FifoStore } from '../../shared/fifo/store.ts';

/**
 * A command starts from the cursor that was checked, so its first write fails if anyone has written
 * since. It counts no parked messages: there may be a million.
 */
export function startingFrom(store: FifoStore, current: Stored<Cursor> | undefined): FifoStore {
  let isFirst = true;
  return {
    ...store,
    async get(key) {
      if (!isFirst) return store.get(key);
      isFirst = false;
      return current;
    },
    waiting: async () => 0,
  };
}
