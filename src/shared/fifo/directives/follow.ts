import type { CoordinationStore, WatchRecord } from '../../core/coordination.ts';
import { ToolkitError, textOf } from '../../core/errors.ts';
import type { Log, System } from '../../core/ports.ts';
import { withTimeout } from '../../core/time.ts';
import {
  type Directive,
  type DirectivesRecord,
  directivesIn,
  effectiveWithinMs,
  noDirective,
  rereadMs,
} from './decide.ts';
import { directivesRecord } from './store.ts';

type DirectiveSource = {
  readonly relayLeases?: CoordinationStore | undefined;
  readonly watchRelayLease?: WatchRecord | undefined;
};

type FollowParts = {
  /** `undefined` while this process has no database. */
  readonly store: () => Promise<DirectiveSource | undefined>;
  readonly system: System;
  readonly log: Log;
};

/** By both clocks: one stops in a freeze, the other can be set back. */
type Instant = { readonly nowMs: number; readonly monotonicMs: number };

const readTimeoutMs = 5_000;
/** A listener can stop responding without an error, so a busy worker also reads this often. */
const checkListenerMs = 60_000;

/**
 * One process's copy of the directives, shared by all its subscriptions. A pull keeps the copy
 * current with a listener. A receiver, which may have no CPU between requests, reads it in a
 * request. After a failed read, `of` gives the last copy.
 */
export type FollowedDirectives = ReturnType<typeof followDirectives>;

export function followDirectives({ store, system: { clock }, log }: FollowParts) {
  const listeners = new Set<() => void>();
  let record: DirectivesRecord | undefined;
  let directives = directivesIn(undefined);
  /** When the last successful read began. */
  let readAt: Instant | undefined;
  let reading: Promise<void> | undefined;
  /** Set while the last read has failed. */
  let failure: { readonly at: Instant; readonly reason: string } | undefined;
  let wasRead = false;
  let changes = 0;
  let watchers = 0;
  let stopWatch: (() => void) | undefined;
  let cancelRewatch: (() => void) | undefined;

  const adopt = (next: DirectivesRecord | undefined): void => {
    if (next?.rev === record?.rev && next?.opId === record?.opId) return;
    record = next;
    directives = directivesIn(next);
    changes += 1;
    for (const listener of listeners) listener();
  };

  const now = (): Instant => ({ nowMs: clock.nowMs(), monotonicMs: clock.monotonicMs() });
  const isOlderThan = (ms: number, at = readAt): boolean =>
    !at || clock.monotonicMs() - at.monotonicMs >= ms || Math.abs(clock.nowMs() - at.nowMs) >= ms;
  const isCurrent = (listenerMs = checkListenerMs) =>
    !failure && !isOlderThan(stopWatch ? listenerMs : rereadMs);

  const watchIn = ({ watchRelayLease }: DirectiveSource): void => {
    if (watchers === 0 || stopWatch || cancelRewatch || !watchRelayLease) return;
    // An older record is either a late report, or the result of a restore.
    const onNext = (next: DirectivesRecord | undefined) =>
      (next?.rev ?? 0) < (record?.rev ?? 0) ? void read() : adopt(next);
    stopWatch = directivesRecord.watch(watchRelayLease, onNext, () => {
      unwatch();
      watchSoon();
    });
  };
  const unwatch = (): void => {
    stopWatch?.();
    cancelRewatch?.();
    stopWatch = undefined;
    cancelRewatch = undefined;
  };
  const watchSoon = (): void => {
    if (watchers === 0 || stopWatch) return;
    cancelRewatch ??= clock.after(rereadMs, () => {
      cancelRewatch = undefined;
      void read();
    });
  };

  const readNow = async (): Promise<void> => {
    const source = await store();
    const before = changes;
    const stored = await (source?.relayLeases && directivesRecord.get(source.relayLeases));
    // A change that arrived during the read may be the newer one.
    if (changes === before || (stored?.record.rev ?? 0) > (record?.rev ?? 0)) adopt(stored?.record);
    wasRead ||= source?.relayLeases !== undefined;
    if (source) watchIn(source);
  };

  const read = (): Promise<void> => {
    if (reading !== undefined) return reading;
    const begun = now();
    reading = withTimeout(clock, readTimeoutMs, 'get', readNow())
      .then(
        () => {
          failure = undefined;
          readAt = begun;
        },
        (error: unknown) => {
          failure = { at: now(), reason: textOf(error) };
          log.debug({ reason: failure.reason }, 'paused subscriptions not read');
          // The listener may have stopped too. The next successful read opens a new one.
          unwatch();
          watchSoon();
        },
      )
      .finally(() => {
        reading = undefined;
      });
    return reading;
  };

  const check = (): Promise<void> | undefined => {
    if (failure ? !isOlderThan(rereadMs, failure.at) : isCurrent()) return undefined;
    // After an idle period, an old failure says nothing about the store.
    const isOutage = failure && !isOlderThan(2 * rereadMs, failure.at);
    const ended = read();
    return stopWatch || isOutage ? undefined : ended;
  };

  const confirm = (listenerMs?: number): Promise<void> | undefined =>
    isCurrent(listenerMs)
      ? undefined
      : read().then(() => {
          // A read that began before a freeze returns an old copy.
          if (!failure) return confirm(listenerMs);
          throw new ToolkitError(
            'STORE_UNAVAILABLE',
            `could not check the database for a pause, an erasure or a replay: ${failure.reason}`,
          );
        });

  return {
    /** The directive of a subscription, by its short name. */
    of: (name: string): Directive => directives.get(name) ?? noDirective,
    /** The coordination records, which include the directives; `undefined` while this process has no database. */
    collection: async (): Promise<CoordinationStore | undefined> => (await store())?.relayLeases,
    /** Reads the record now. It never rejects. */
    read: (): Promise<void> => reading?.then(read) ?? read(),
    /**
     * Reads the record again if the copy is old. Each delivery must call this function.
     * @returns a read that the delivery must wait for. Directly after a failed read, no delivery waits.
     */
    check,
    /** Whether the last read has failed. */
    hasFailed: (): boolean => failure !== undefined,
    /** Whether a read has ever reached a database. */
    wasRead: (): boolean => wasRead,
    /** Whether reads have failed or hung for so long that a directive may have taken effect unseen. */
    isStale: (): boolean =>
      !stopWatch && (failure ?? reading) !== undefined && isOlderThan(effectiveWithinMs),
    /** Keeps the copy current until a long request has ended. No read outlives the request. */
    async during<T>(request: Promise<T>): Promise<T> {
      let checking: Promise<void> | undefined;
      const poll = (): void => {
        checking = check();
        cancel = clock.after(rereadMs / 2, poll);
      };
      // Protection: a receiver notices a pause during a long request.
      let cancel = clock.after(rereadMs / 2, poll);
      try {
        return await request;
      } finally {
        cancel();
        await checking;
      }
    },
    /**
     * Reads the record if the copy is old, or the last read has failed.
     * @param listenerMs for how long after a read the listener is trusted
     * @returns `undefined` if the copy is current; otherwise a read, which may reject with STORE_UNAVAILABLE
     */
    confirm,
    /**
     * Calls `listener` after each change of the copy.
     * @param isWatching keeps a listener on the store open, from the next read on
     * @returns a function that ends the calls
     */
    onChange(listener: () => void, isWatching: boolean): () => void {
      listeners.add(listener);
      watchers += Number(isWatching);
      return () => {
        if (!listeners.delete(listener)) return;
        watchers -= Number(isWatching);
        if (watchers === 0) unwatch();
      };
    },
    /** Resolves once a pull may start: the copy is current, and a listener keeps it so. */
    started: async (): Promise<void> => (stopWatch ? undefined : read()),
  };
}
