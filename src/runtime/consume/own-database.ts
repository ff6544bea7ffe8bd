import type { Store } from '../../shared/backends/store/store.ts';
import { streamInId } from '../../shared/core/stream-id.ts';
import { withStoreTimeouts } from '../../shared/core/time.ts';
import { cursorKeyOf } from '../../shared/fifo/cursor.ts';
import { fifoOptions, type OwnDatabase } from '../../shared/fifo/options.ts';
import { cursorExpiryOf } from '../../shared/fifo/retention/expiry.ts';
import { originPrefixOf, publishedNameOf } from '../../shared/fifo/stream-names.ts';
import { isCounterOf } from '../../shared/outbox/decide.ts';
import type { RuntimeContext } from '../context/context.ts';

/** More origins of one stream are not searched. */
const maxOrigins = 100;

/** What a consumer's own database knows about its streams, apart from their cursors. */
export function ownDatabaseOf(
  { system }: Pick<RuntimeContext, 'system'>,
  store: Store<unknown>,
  consumer: string,
): OwnDatabase {
  const storeTimeoutMs = fifoOptions.storeTimeoutMs.default;
  const streams = withStoreTimeouts(store.streams, system.clock, storeTimeoutMs);
  const cursors = withStoreTimeouts(store.streamRecords.cursors, system.clock, storeTimeoutMs);
  const coordination = { store: store.relayLeases, system, storeTimeoutMs };
  return {
    async numbers({ stream, epoch }, origin) {
      const { state } = await streams.look(publishedNameOf(stream), []);
      return 'counter' in state && isCounterOf(state.counter, epoch, origin);
    },
    async nameOfEpoch({ stream, epoch }) {
      const listed = await cursors.list(cursorKeyOf(consumer, originPrefixOf(stream)), maxOrigins);
      const id = listed.find(({ record }) => record.epoch === epoch)?.id;
      return id && streamInId(id);
    },
    expiredUntilMs: async () =>
      (await cursorExpiryOf(consumer).settledGet(coordination))?.record.untilMs ?? 0,
  };
}
