import type { CoordinationStore, WatchRecord } from '../../core/coordination.ts';
import { textOf } from '../../core/errors.ts';
import type { Log, System } from '../../core/ports.ts';
import { withTimeout } from '../../core/time.ts';
import {
  type Directive,
  type DirectivesRecord,
  directivesIn,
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

const readTimeoutMs = 5_000;
/** A listener can stop responding without an error, so a busy worker also reads this often. */
const checkListenerMs = 60_000;

/**
 * One process's copy of the directives, shared by all its subscriptions. A pull keeps the copy
 * current with a listener. A receiver, which may have no CPU between requests, reads it in a
 * request. While the store is unavailable, the last copy applies.
 */
export interface FollowedDirectives {
  /** The directive of a subscription, by its short name. */
  of(name: string): Directive;
  /** The coordination records, which include the directives; `undefined` while this process has no database. */
  collection(): Promise<CoordinationStore | undefined>;
  /** Reads the record now. It never rejects. */
  read(): Promise<void>;
  /**
   * Reads the record again if the copy is old. Each delivery must call this function.
   * @returns a read that the delivery must wait for. Directly after a failed read, no delivery waits.
   */
  check(): Promise<void> | undefined;
  /** Whether the last read has failed. */
  hasFailed(): boolean;
  /** Keeps the copy current until a long request has ended. No read outlives the request. */
  during<T>(request: Promise<T>): Promise<T>;
  /**
   * Waits for a read if one is under way, or the last one has failed.
   * @returns how many reads in a row have failed
   */
  confirm(): Promise<number>;
  /**
   * Calls `listener` after each change of the copy.
   * @param isWatching keeps a listener on the store open, from the next read on
   * @returns a function that ends the calls
   */
  onChange(listener: () => void, isWatching: boolean): () => void;
  /** Resolves once a pull may start: the copy is current, and a listener keeps it so. */
  started(): Promise<void>;
}

export function followDirectives({
  store,
  system: { clock },
  log,
}: FollowParts): FollowedDirectives {
  const listeners = new Set<() => void>();
  let record: DirectivesRecord | undefined;
  let directives = directivesIn(undefined);
  /** When the record was read, by both clocks: one stops in a freeze, the other can be set back. */
  let readAt: { readonly nowMs: number; readonly monotonicMs: number } | undefined;
  let reading: Promise<void> | undefined;
  /** How many reads in a row have failed. */
  let failures = 0;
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

  const isOlderThan = (ms: number): boolean =>
    !readAt ||
    clock.monotonicMs() - readAt.monotonicMs >= ms ||
    Math.abs(clock.nowMs() - readAt.nowMs) >= ms;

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
    if (source) watchIn(source);
  };

  const read = (): Promise<void> => {
    if (reading !== undefined) return reading;
    const begun = { nowMs: clock.nowMs(), monotonicMs: clock.monotonicMs() };
    reading = withTimeout(clock, readTimeoutMs, 'get', readNow())
      .then(
        () => {
          failures = 0;
          readAt = begun;
        },
        (error: unknown) => {
          log.debug({ reason: textOf(error) }, 'paused subscriptions not read');
          failures += 1;
          readAt = { nowMs: clock.nowMs(), monotonicMs: clock.monotonicMs() };
          watchSoon();
        },
      )
      .finally(() => {
        reading = undefined;
      });
    return reading;
  };

  const check = (): Promise<void> | undefined => {
    if (!isOlderThan(stopWatch ? checkListenerMs : rereadMs)) return undefined;
    // After an idle period, an old failure says nothing about the store.
    const isOutage = failures > 0 && !isOlderThan(2 * rereadMs);
    const ended = read();
    return stopWatch || isOutage ? undefined : ended;
  };

  return {
    of: (name: string): Directive => directives.get(name) ?? noDirective,
    collection: async () => (await store())?.relayLeases,
    read: (): Promise<void> => reading?.then(read) ?? read(),
    check,
    hasFailed: (): boolean => failures > 0,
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
    async confirm(): Promise<number> {
      await reading;
      if (failures > 0) await read();
      return failures;
    },
    onChange(listener: () => void, isWatching: boolean): () => void {
      listeners.add(listener);
      watchers += Number(isWatching);
      return () => {
        if (!listeners.delete(listener)) return;
        watchers -= Number(isWatching);
        if (watchers === 0) unwatch();
      };
    },
    started: async (): Promise<void> => (stopWatch ? undefined : read()),
  };
}
