import type { CoordinationStore, RecordAccessor, WatchRecord } from '../../core/coordination.ts';
import { textOf } from '../../core/errors.ts';
import type { Log, Revised, Stored, System } from '../../core/ports.ts';
import { type Formatted, refuseUnreadable, versionOrAbsent } from '../../core/records.ts';
import { withTimeout } from '../../core/time.ts';
import { standbyTimes } from './decide-duty.ts';

const writeTries = 3;
/** These records only save time or reads, so neither a sweep nor `close` waits long for them. */
const timeoutMs = 1_000;

export type SharedRecordParts = {
  readonly leases: CoordinationStore;
  readonly watchLease?: WatchRecord | undefined;
  readonly system: System;
  readonly log: Log;
};

/**
 * Free leases through which processes agree on who stands by (protocol 3.13 and 8.10). No call
 * rejects.
 */
export function sharedRecords(
  { leases, watchLease, system, log }: SharedRecordParts,
  ownId: () => string,
) {
  return {
    /**
     * @param change returns the fields to write, if any
     * @returns the record as it is now; `undefined` after a failure
     */
    update<R extends Revised & Formatted>(
      accessor: RecordAccessor<R>,
      change: (current: Stored<R> | undefined) => Partial<R> | undefined,
    ): Promise<{ readonly record: R | undefined } | undefined> {
      const { id: key } = accessor;
      const write = async () => {
        let current = await accessor.get(leases);
        for (let tries = 0; tries < writeTries; tries++) {
          if (current) refuseUnreadable(current.record, `the record ${key}`);
          const fields = change(current);
          if (!fields) return { record: current?.record };
          const rev = (current?.record.rev ?? 0) + 1;
          const free = { v: 1, rev, runId: '', opId: ownId(), leaseMs: 0 } as Revised;
          const record = { ...free, ...fields } as R;
          const put = await accessor.put(leases, record, versionOrAbsent(current));
          if ('version' in put) return { record };
          current = put.conflict;
        }
        return undefined;
      };
      return withTimeout(system.clock, timeoutMs, key, write()).catch((error: unknown) => {
        log.debug({ key, reason: textOf(error) }, 'shared record not updated');
        return undefined;
      });
    },

    /**
     * A watch that has failed is opened again later.
     * @returns a function that stops watching
     */
    watch<R extends Revised>(
      accessor: RecordAccessor<R>,
      onNext: (record: R | undefined) => void,
      onFailure?: () => void,
    ) {
      let stop: (() => void) | undefined;
      const onError = (error: unknown) => {
        log.debug({ key: accessor.id, reason: textOf(error) }, 'shared record not watched');
        stop?.();
        stop = system.clock.after(standbyTimes.longestWaitMs, open);
        onFailure?.();
      };
      const open = () => {
        stop = watchLease && accessor.watch(watchLease, onNext, onError);
      };
      open();
      return (): void => stop?.();
    },
  };
}
