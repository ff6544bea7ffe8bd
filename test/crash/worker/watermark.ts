import type { Database } from '../../../src/shared/backends/store/database.ts';
import type { StreamStore } from '../../../src/shared/outbox/store.ts';

/**
 * Plants a common outbox bug: the relay remembers the newest entry that it has seen, and ignores
 * older entries from then on.
 */
export function withWatermark<Transaction>(database: Database<Transaction>): Database<Transaction> {
  return {
    openStore(parts) {
      const store = database.openStore(parts);
      return {
        ...store,
        streams: { ...store.streams, pending: pendingAfterWatermark(store.streams) },
      };
    },
  };
}

function pendingAfterWatermark(
  streams: Pick<StreamStore, 'pending' | 'history'>,
): StreamStore['pending'] {
  let newestMs = 0;
  return async (stream, limit) => {
    const pending = await streams.pending(stream, limit);
    const { epoch = 0, seq = 0 } = pending[0]?.entry ?? {};
    const [first] = (await streams.history?.({ stream, epoch, from: seq, to: seq }, 1)) ?? [];
    if (!first || first.createdAtMs < newestMs) return [];
    newestMs = first.createdAtMs;
    return pending;
  };
}
