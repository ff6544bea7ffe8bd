import type { Query, QueryDocumentSnapshot } from '@google-cloud/firestore';
import type { SharingClock } from '../../core/shared-calls.ts';
import { compareUtf8, isInRange, listenerRanges, type ScopeRange } from './decide.ts';
import { listenable } from './internals.ts';
import { runQuery } from './queries.ts';
import { storeClock } from './store-clock.ts';

/** An index whose documents are sorted first by a scope, such as their owner. */
type ScopedIndex<T> = {
  between(first: string, last: string): Query;
  scopeOf(document: QueryDocumentSnapshot): string;
  reportOf(document: QueryDocumentSnapshot): T;
  /** The interval of the check that finds silent listeners and joins empty ranges. */
  readonly checkEveryMs: number;
};

type Watcher<T> = {
  readonly scope: string;
  onNext(value: T | undefined): void;
  onError(error: unknown): void;
};
type Listener<T> = ScopeRange & { stop(): void; seen?: { readonly value: T | undefined } };

/**
 * Watches the first document of many scopes with few listeners. Adjacent empty scopes share one
 * listener on their range of the index. A document in that range would hide the scopes after it, so
 * the range is then split around the document's scope, which may belong to another service. There
 * are never more listeners than scopes.
 */
export function shareListeners<T>(
  index: ScopedIndex<T>,
  clock: SharingClock,
  asked = storeClock(clock).asked,
) {
  const watchers = new Set<Watcher<T>>();
  const listeners = new Set<Listener<T>>();
  /** The scopes that had a document at the last check or since. */
  let occupied = new Set<string>();
  let cancelCheck: (() => void) | undefined;

  const scopes = () => [...new Set([...watchers].map(({ scope }) => scope))].sort(compareUtf8);
  const watchersIn = (range: ScopeRange) =>
    [...watchers].filter(({ scope }) => isInRange(range, scope));
  const listenerOf = (scope: string) => [...listeners].find((one) => isInRange(one, scope));
  const close = (listener: Listener<T>) => listeners.delete(listener) && listener.stop();

  const remove = (watcher: Watcher<T>) => {
    if (!watchers.delete(watcher)) return;
    const listener = listenerOf(watcher.scope);
    if (listener && watchersIn(listener).length === 0) close(listener);
    if (watchers.size > 0) return;
    cancelCheck?.();
    cancelCheck = undefined;
  };

  const fail = (failed: readonly Watcher<T>[], error: unknown) => {
    for (const watcher of failed) remove(watcher);
    for (const { onError } of failed) onError(error);
  };

  const open = (range: ScopeRange) => {
    const listener: Listener<T> = { ...range, stop() {} };
    const onFirst = (document: QueryDocumentSnapshot | undefined) => {
      if (!listeners.has(listener)) return;
      if (document) occupied.add(index.scopeOf(document));
      if (document && range.first !== range.last) return regroup();
      const value = document && index.reportOf(document);
      listener.seen = { value };
      for (const watcher of watchersIn(range)) if (watchers.has(watcher)) watcher.onNext(value);
    };
    listeners.add(listener);
    listener.stop = listenable(index.between(range.first, range.last).limit(1)).onSnapshot(
      ({ docs }) => onFirst(docs[0]),
      (error) => listeners.has(listener) && fail(watchersIn(range), error),
    );
  };

  const regroup = (): void => {
    const missing = new Map(listenerRanges(scopes(), occupied).map((one) => [one.first, one]));
    for (const listener of listeners)
      if (missing.get(listener.first)?.last === listener.last) missing.delete(listener.first);
      else close(listener);
    for (const range of missing.values()) open(range);
  };

  /** Skips from one occupied scope to the next, so a backlog costs one read. */
  const check = async () => {
    const found = new Map<string, T>();
    for (let left = scopes(); left[0] !== undefined && watchers.size > 0;) {
      const query = index.between(left[0], left.at(-1) ?? left[0]).limit(1);
      const [document] = (await asked(() => runQuery(query))).docs;
      if (!document) break;
      const scope = index.scopeOf(document);
      found.set(scope, index.reportOf(document));
      left = left.slice(1).filter((one) => compareUtf8(one, scope) > 0);
    }
    occupied = new Set(found.keys());
    for (const listener of listeners)
      if (listener.seen?.value !== found.get(listener.first)) close(listener);
    regroup();
  };

  const scheduleCheck = () => {
    cancelCheck = clock.after?.(index.checkEveryMs, () => {
      scheduleCheck();
      check().catch((error: unknown) => fail([...watchers], error));
    });
  };

  return {
    pollsWatches: clock.after !== undefined,
    /** Reports `undefined` for an empty scope. An error ends the watch. */
    watch(scope: string, onNext: Watcher<T>['onNext'], onError: Watcher<T>['onError']) {
      const watcher = { scope, onNext, onError };
      watchers.add(watcher);
      if (!cancelCheck) scheduleCheck();
      const listener = listenerOf(scope);
      if (!listener) regroup();
      else
        void Promise.resolve().then(
          () => watchers.has(watcher) && listener.seen && onNext(listener.seen.value),
        );
      return () => remove(watcher);
    },
  };
}
