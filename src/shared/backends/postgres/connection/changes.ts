import type { Clock } from '../../../core/ports.ts';
import { pause } from '../../../core/time.ts';
import type { PostgresSettings } from '../options.ts';
import type { Driver } from './driver.ts';

/**
 * Why a table is read. `isTimed`: a timer has fired, so the read's cost is not that of a message.
 * `mayHaveChanged`: rows may have appeared since the last read. A watcher's first read has neither.
 */
export type ReadCause = { readonly isTimed: boolean; readonly mayHaveChanged: boolean };

const causes = {
  first: { isTimed: false, mayHaveChanged: false },
  change: { isTimed: false, mayHaveChanged: true },
  poll: { isTimed: true, mayHaveChanged: true },
  followUp: { isTimed: true, mayHaveChanged: false },
} satisfies Record<string, ReadCause>;

type Poll = {
  readonly table: string;
  refresh(cause: ReadCause): void;
  notify(): void;
  stop(): void;
};

type Watcher<T> = {
  readonly key: string;
  /** It needs no read after a notification, if the next poll is soon. */
  readonly mayLag: boolean;
  onNext(value: T): void;
  onError(error: unknown): void;
  last?: { readonly value: T } | 'failed';
};

type PollRules = {
  /** Shortens the interval of `pollMs`. */
  readonly longestPollMs?: number;
  /** The shortest time between two reads that notifications cause. */
  readonly notifyGapMs?: number;
  /** Called after each read: the time until another must follow, if the read was incomplete. */
  readonly followUpMs?: () => number | undefined;
};

/** The shortest time between two notifications that commits of one process cause. */
const announceGapMs = 50;
/** How late a report may be for a watcher that accepts a lag. */
const longestLagMs = 10_000;

/** Writes of all stores in this process, as `Store.writeCount` reports them. */
let writes = 0;

/**
 * Notifies watchers when to read their table again: after a write of this process, after a NOTIFY,
 * and at each poll.
 */
export function createChanges(
  driver: Pick<Driver, 'listen'> & { notify(tables: readonly string[]): Promise<unknown> },
  { schema, listen, pollMs }: PostgresSettings,
  clock: Clock,
) {
  const polls = new Set<Poll>();
  let isListening = false;

  const pollsOf = (table: string | undefined) =>
    [...polls].filter((poll) => table === undefined || poll.table === table);
  const wake = (table: string | undefined) => {
    for (const poll of pollsOf(table)) poll.refresh(causes.change);
  };
  const pollAll = () => {
    for (const poll of [...polls]) poll.refresh(causes.poll);
  };
  const onNotification = (table: string | undefined) => {
    for (const poll of pollsOf(table)) poll.notify();
  };

  const unannounced = new Set<string>();
  let announcing: 'resting' | 'sending' | 'stopped' = listen ? 'resting' : 'stopped';
  /** A notification that is lost only leaves the work to the next poll. */
  const sendNotifications = async () => {
    announcing = 'sending';
    // Yield, so that the tables of one commit share a statement.
    await undefined;
    while (unannounced.size > 0) {
      const tables = [...unannounced];
      unannounced.clear();
      await Promise.all([driver.notify(tables).catch(() => {}), pause(clock, announceGapMs)]);
    }
    if (announcing === 'sending') announcing = 'resting';
  };

  /**
   * Watches any number of keys with one statement.
   * @param read resolves to a function that returns the value of each key
   * @returns a function like `watch`, for one key
   */
  function watchKeys<T>(
    table: string,
    read: (keys: readonly string[], cause: ReadCause) => Promise<(key: string) => T>,
    { longestPollMs = pollMs, notifyGapMs = 0, followUpMs }: PollRules = {},
  ) {
    const watchers = new Set<Watcher<T>>();
    let state: 'resting' | 'reading' | 'outdated' = 'resting';
    /** The causes of the next read, combined. */
    let waiting: ReadCause = causes.first;
    let cancel = () => {};
    let gap: { isNotified: boolean; cancel(): void } | undefined;

    const report = (watcher: Watcher<T>, value: T) => {
      const { last } = watcher;
      if (!watchers.has(watcher) || (typeof last === 'object' && last.value === value)) return;
      watcher.last = { value };
      watcher.onNext(value);
    };
    const fail = (watcher: Watcher<T>, error: unknown) => {
      if (!watchers.has(watcher) || watcher.last === 'failed') return;
      watcher.last = 'failed';
      watcher.onError(error);
    };
    const rest = () => {
      const isOutdated = state === 'outdated';
      state = 'resting';
      if (watchers.size === 0) return;
      if (isOutdated) return refresh(waiting);
      const soonMs = followUpMs?.();
      if (soonMs !== undefined) cancel = clock.after(soonMs, () => refresh(causes.followUp));
      else if (longestPollMs < pollMs)
        cancel = clock.after(longestPollMs, () => refresh(causes.poll));
      // Tables are polled at the same moment, so that their reads can share a statement.
      else cancel = clock.after(pollMs, pollAll);
    };
    const refresh = ({ isTimed, mayHaveChanged }: ReadCause): void => {
      const cause = {
        isTimed: isTimed || waiting.isTimed,
        mayHaveChanged: mayHaveChanged || waiting.mayHaveChanged,
      };
      const isResting = state === 'resting';
      state = isResting ? 'reading' : 'outdated';
      waiting = isResting ? causes.first : cause;
      cancel();
      if (!isResting) return;
      // A watcher that is added during this read waits for the next one.
      const asking = [...watchers];
      void read([...new Set(asking.map(({ key }) => key))], cause)
        .then(
          (valueAt) => {
            for (const watcher of asking) report(watcher, valueAt(watcher.key));
          },
          (error: unknown) => {
            for (const watcher of asking) fail(watcher, error);
          },
        )
        .finally(rest);
    };
    const endGap = () => {
      const isNotified = gap?.isNotified;
      gap = undefined;
      if (isNotified) notify();
    };
    const notify = (): void => {
      if (pollMs <= longestLagMs && [...watchers].every(({ mayLag }) => mayLag)) return;
      if (gap) gap.isNotified = true;
      else refresh(causes.change);
      if (notifyGapMs > 0) gap ??= { isNotified: false, cancel: clock.after(notifyGapMs, endGap) };
    };
    const stop = () => {
      watchers.clear();
      polls.delete(poll);
      cancel();
      gap?.cancel();
      gap = undefined;
    };
    const poll: Poll = { table, refresh, notify, stop };

    return (
      key: string,
      onNext: (value: T) => void,
      onError: (error: unknown) => void,
      mayLag = false,
    ) => {
      const watcher = { key, onNext, onError, mayLag };
      watchers.add(watcher);
      polls.add(poll);
      if (listen && !isListening) driver.listen(schema, onNotification);
      isListening = true;
      refresh(causes.first);
      return () => {
        if (watchers.delete(watcher) && watchers.size === 0) stop();
      };
    };
  }

  return {
    /** Reports that this process has committed new work to a table. */
    wake,
    /**
     * Like `wake`, but also tells other processes. A NOTIFY inside the user's transaction would
     * hold a cluster-wide lock during its commit.
     */
    announce(table: string): void {
      wake(table);
      if (announcing !== 'stopped') unannounced.add(table);
      if (announcing === 'resting') void sendNotifications();
    },
    countWrite() {
      writes += 1;
    },
    writeCount: () => writes,
    watchKeys,

    /**
     * Reports what `read` returns, at once and whenever the result changes. It reports the first
     * error of an outage, and continues.
     * @returns a function that stops watching
     */
    watch<T>(
      table: string,
      read: (cause: ReadCause) => Promise<T>,
      onNext: (value: T) => void,
      onError: (error: unknown) => void,
      rules?: PollRules,
      mayLag?: boolean,
    ) {
      const watch = watchKeys(table, (_, cause) => read(cause).then((value) => () => value), rules);
      return watch('', onNext, onError, mayLag);
    },

    stop(): void {
      isListening = true;
      announcing = 'stopped';
      unannounced.clear();
      for (const poll of polls) poll.stop();
    },
  };
}
