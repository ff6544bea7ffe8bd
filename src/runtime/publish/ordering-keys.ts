import { lazy } from '../../shared/core/lazy.ts';
import { withStoreTimeouts, withTimeout } from '../../shared/core/time.ts';
import {
  type Entry,
  orderedEntry,
  orderingStreamOf,
  type Unnumbered,
} from '../../shared/outbox/decide.ts';
import { createOutboxFlush } from '../../shared/outbox/flush.ts';
import { outboxOptions } from '../../shared/outbox/options.ts';
import { isPermanentPublishError } from '../../shared/outbox/publishing.ts';
import { asRelayLeases } from '../../shared/outbox/store.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { Prepared } from '../context/prepare.ts';

/** Longer than the lease of a relay that has died. */
const flushMs = 45_000;

export type OrderingKeys = ReturnType<typeof createOrderingKeys>;

/**
 * Keeps the order of Pub/Sub's ordering keys for messages that wait in the outbox (protocol 3.10).
 */
export function createOrderingKeys(context: RuntimeContext) {
  const { publisher, ownWrites, system, log } = context;
  let last = { epoch: 0, seq: 0 };

  const streamFlush = lazy(async () => {
    const { streams, relayLeases } = await context.store();
    const leases = asRelayLeases(relayLeases);
    return createOutboxFlush({ streams, leases, publisher, system, log }, ownWrites.entries).one;
  });
  const flush = async (stream: string): Promise<void> => {
    const ended = new AbortController();
    const work = streamFlush().then((flushStream) => flushStream(stream, ended.signal));
    try {
      await withTimeout(
        system.clock,
        flushMs,
        'the earlier messages of an ordering key',
        work,
        'SERVICE_UNAVAILABLE',
      );
    } catch (error) {
      // An earlier message that was permanently rejected does not block later messages.
      if (!isPermanentPublishError(error)) throw error;
    } finally {
      ended.abort();
    }
  };

  /**
   * Calls share a flush only if it has not started, because a running flush may have missed their
   * transaction.
   */
  const flushes = new Map<string, { readonly done: Promise<void>; hasBegun: boolean }>();
  const sharedFlush = (stream: string): Promise<void> => {
    const before = flushes.get(stream);
    if (before && !before.hasBegun) return before.done;
    const begin = () => {
      next.hasBegun = true;
      return flush(stream).finally(() => flushes.get(stream) === next && flushes.delete(stream));
    };
    const next: NonNullable<typeof before> = {
      done: Promise.resolve(before?.done).then(begin, begin),
      hasBegun: false,
    };
    flushes.set(stream, next);
    return next.done;
  };

  return {
    /**
     * Creates outbox entries for messages with an ordering key and no stream. They sort after all
     * entries committed, or created by this process, earlier.
     */
    async entriesOf(
      transaction: unknown,
      group: readonly Unnumbered[],
    ): Promise<Map<Unnumbered, Entry>> {
      const ordered = group.filter(
        ({ stream, message }) => stream === '' && message.orderingKey !== undefined,
      );
      if (ordered.length === 0) return new Map();
      const { streams } = await context.store();
      const nowMs = await (streams.readClockWithin?.(transaction as never) ??
        withStoreTimeouts(streams, system.clock, outboxOptions.storeTimeoutMs.default).readClock());
      return new Map(
        ordered.map((one) => {
          const entry = orderedEntry(one, last, nowMs);
          last = { epoch: entry.epoch, seq: entry.seq };
          return [one, entry];
        }),
      );
    },

    /**
     * Publishes what this process has committed under the ordering keys of these messages.
     * @throws SERVICE_UNAVAILABLE, STORE_UNAVAILABLE
     */
    async publishEarlier(group: readonly Prepared[]): Promise<void> {
      if (last.seq === 0) return;
      const streams = new Set(
        group.flatMap(({ unnumbered }) => orderingStreamOf(unnumbered) ?? []),
      );
      await Promise.all([...streams].filter(ownWrites.entries.lastOf).map(sharedFlush));
    },
  };
}
