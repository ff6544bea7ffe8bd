import type { Clock } from '../core/ports.ts';
import type { Driver } from './driver.ts';
import type { PostgresSettings } from './options.ts';

type Watch = { readonly table: string; look(): void; stop(): void };

/** Writes of all stores in this process, as `Store.writeCount` reports them. */
let writes = 0;

/**
 * Notifies watchers when to read their table again: after a write of this process, after a NOTIFY,
 * and at each poll.
 */
export function createChanges(
  driver: Pick<Driver, 'listen'>,
  { schema, listen, pollMs }: PostgresSettings,
  clock: Clock,
) {
  const watches = new Set<Watch>();
  let isListening = false;

  const wake = (table: string | undefined) => {
    for (const watch of watches) if (table === undefined || watch.table === table) watch.look();
  };

  return {
    /** Reports that this process has committed new work to a table. */
    wake,
    countWrite() {
      writes += 1;
    },
    writeCount: () => writes,

    /**
     * Reports what `read` returns, at once and whenever the result changes. It reports the first
     * error of an outage, and continues.
     * @returns a function that stops watching
     */
    watch<T>(
      table: string,
      read: (isFirst: boolean) => Promise<T>,
      onNext: (value: T) => void,
      onError: (error: unknown) => void,
    ) {
      let last: { readonly value: T } | 'failed' | undefined;
      let state: 'resting' | 'reading' | 'outdated' = 'resting';
      let cancel = () => {};

      const report = (value: T) => {
        if (!watches.has(watch) || (typeof last === 'object' && last.value === value)) return;
        last = { value };
        onNext(value);
      };
      const fail = (error: unknown) => {
        if (!watches.has(watch) || last === 'failed') return;
        last = 'failed';
        onError(error);
      };
      const rest = () => {
        const isOutdated = state === 'outdated';
        state = 'resting';
        if (!watches.has(watch)) return;
        if (isOutdated) look();
        else cancel = clock.after(pollMs, () => wake(undefined));
      };
      const look = (): void => {
        const isResting = state === 'resting';
        state = isResting ? 'reading' : 'outdated';
        cancel();
        if (isResting)
          void read(last === undefined)
            .then(report, fail)
            .finally(rest);
      };
      const stop = () => {
        watches.delete(watch);
        cancel();
      };
      const watch: Watch = { table, look, stop };

      watches.add(watch);
      if (listen && !isListening) driver.listen(schema, wake);
      isListening = true;
      look();
      return stop;
    },

    stop(): void {
      isListening = true;
      for (const watch of watches) watch.stop();
    },
  };
}
