import { invalid, textOf } from '../core/errors.ts';
import { logFailure } from '../core/log-failure.ts';
import type { Clock, Log } from '../core/ports.ts';
import { forEachConcurrently } from '../core/time.ts';
import type { Entry } from './decide.ts';
import type { Carrying } from './numbering.ts';
import type { StreamStore } from './store.ts';

export type CarryingParts = {
  readonly streams: StreamStore;
  readonly clock: Clock;
  readonly log: Log;
  readonly handoffMs: number;
};

/** A group that has been published but is still stored in its counter. `untilMs` is monotonic. */
type Spent = { readonly entries: readonly Entry[]; readonly untilMs: number; wakeUp?: () => void };

/**
 * The publisher's side of groups carried in counters (protocol 3.9). The commit that numbers the
 * next group removes the previous group at no cost, so a stream waits briefly for that commit
 * before paying for a separate write.
 * @throws INVALID_SETTINGS
 */
export function createCarrier(
  { streams, clock, log, handoffMs }: CarryingParts,
  keepMs: number,
  drop: (stream: string, published: readonly Entry[]) => Promise<void>,
) {
  if (!streams.dueCounters || !streams.unload)
    throw invalid('mode "compact" needs a stream store that implements dueCounters and unload');
  const spent = new Map<string, Spent>();
  let flushes = 0;
  let isFound: Promise<boolean> | undefined;
  let askAgainAtMs = 0;

  /**
   * Probes with the relay's query: without its index, no relay would find the messages that this
   * publisher leaves in a counter.
   */
  const ask = async (): Promise<boolean> => {
    askAgainAtMs = Number.POSITIVE_INFINITY;
    try {
      for await (const _ of streams.dueCounters?.(0) ?? []) break;
      return true;
    } catch (error) {
      log.warn(
        { reason: textOf(error) },
        'counters cannot be searched; messages get pending entries meanwhile',
      );
      askAgainAtMs = clock.monotonicMs() + handoffMs;
      return false;
    }
  };

  return {
    /**
     * What the stream's next commit needs to carry a group; `undefined` while carrying is disabled.
     */
    async carrying(stream: string): Promise<Carrying | undefined> {
      if (!isFound || clock.monotonicMs() >= askAgainAtMs) isFound = ask();
      return (await isFound) ? { published: spent.get(stream)?.entries ?? [], keepMs } : undefined;
    },
    /** @param sinceMs the monotonic time before the entries were numbered */
    published(stream: string, entries: readonly Entry[], sinceMs: number): void {
      spent.set(stream, {
        entries: entries.map((entry) => ({ ...entry, message: null })),
        untilMs: sinceMs + handoffMs / 3,
      });
    },
    /**
     * Resolves when the stream has more messages to number, or the published group has been removed
     * from its counter.
     */
    async rest(stream: string, hasMore: () => boolean): Promise<void> {
      const group = spent.get(stream);
      if (!group) return;
      const leftMs = group.untilMs - clock.monotonicMs();
      if (leftMs > 0 && flushes === 0 && !hasMore()) {
        const { promise, resolve } = Promise.withResolvers<void>();
        group.wakeUp = resolve;
        await promise.finally(clock.after(leftMs, resolve));
      }
      if (leftMs > 0 && hasMore()) return;
      spent.delete(stream);
      await drop(stream, group.entries).catch(
        logFailure(
          log,
          'warn',
          'published group not removed from its counter; the relay will publish copies',
          { stream },
        ),
      );
    },
    wake: (stream: string): void => spent.get(stream)?.wakeUp?.(),
    /** Disables the wait in `rest` while the work runs. */
    async flushing(work: Promise<void>): Promise<void> {
      flushes += 1;
      for (const { wakeUp } of spent.values()) wakeUp?.();
      await work.finally(() => {
        flushes -= 1;
      });
    },
  };
}

/** The number of counters that a relay unloads concurrently. */
const countersAtOnce = 16;

/**
 * The relay's side: converts messages that a publisher left in a counter into ordinary pending
 * entries.
 * @returns a function that searches for such counters, at most once per `handoffMs` unless
 * `isAsked`, and resolves to the failure count
 */
export function createUnloading({ streams, clock, log, handoffMs }: CarryingParts) {
  let nextAtMs = Number.NEGATIVE_INFINITY;
  let isTold = false;
  return async (signal: AbortSignal, isAsked: boolean): Promise<number> => {
    if (!streams.dueCounters || (!isAsked && clock.monotonicMs() < nextAtMs)) return 0;
    nextAtMs = clock.monotonicMs() + handoffMs;
    let failed = 0;
    const unload = async (stream: string) =>
      streams.unload?.(stream, clock.nowMs()).catch((error: unknown) => {
        failed += 1;
        log.warn(
          { stream, reason: textOf(error) },
          'could not move messages from their counter to the outbox',
        );
      });
    try {
      await forEachConcurrently(
        countersAtOnce,
        streams.dueCounters(clock.nowMs()),
        unload,
        () => !signal.aborted,
      );
      isTold = false;
    } catch (error) {
      // A database that lacks the index always rejects this query. Its other entries must still
      // be published, so the relay continues.
      if (!isTold)
        log.warn(
          { reason: textOf(error) },
          'counters not searched for messages of compact streams',
        );
      isTold = true;
    }
    return failed;
  };
}
