import { withStoreTimeouts } from '../../shared/core/time.ts';
import type { KeyLayer } from '../../shared/dedup/key-layer.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import { createReplayPreparation } from '../../shared/fifo/replay/prepare.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { ConsumerConfig } from './layers.ts';
import { ownDatabaseOf } from './own-database.ts';

const storeTimeoutMs = fifoOptions.storeTimeoutMs.default;

/** Connects the preparation of replayed messages to a consumer's stores. */
export function replayPreparationOf(
  context: RuntimeContext,
  { name: consumer, fifo }: Pick<ConsumerConfig, 'name' | 'fifo'>,
  keys: KeyLayer,
) {
  const { system, log, store } = context;
  const receives = fifo?.receives;
  return createReplayPreparation({
    consumer,
    system,
    log,
    storeTimeoutMs,
    keys,
    streams: fifo && {
      startAt: fifo.startAt ?? 1,
      cursors: async () => withStoreTimeouts((await store()).cursors, system.clock, storeTimeoutMs),
      ...(receives?.hasFilter && {
        async numberedAtMs({ stream, epoch, sequence }, origin) {
          const database = ownDatabaseOf(context, await store(), consumer);
          if (!(await database.numbers({ stream, epoch }, origin))) return 'unknown';
          const [dated] = await receives.history(
            { stream, epoch, from: sequence, to: sequence },
            1,
          );
          return dated?.createdAtMs ?? 0;
        },
      }),
    },
  });
}
