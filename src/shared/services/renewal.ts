import { textOf } from '../core/errors.ts';
import type { Log, RecordStore, System } from '../core/ports.ts';
import { settledGet } from '../core/records.ts';
import { within } from '../core/time.ts';
import { keepMsOf, keyOf, renewalWaitMs, renewEveryMs } from './decide.ts';
import type { Registration, ServiceRecord } from './store.ts';

export type RenewalParts = {
  /** `undefined` while this process has no database. */
  readonly store: () => Promise<RecordStore<ServiceRecord> | undefined>;
  readonly system: System;
  readonly log: Log;
};

const storeTimeoutMs = 5_000;
const retryMs = 60_000;

/** Keeps one registration in the store: a read every five minutes at most, and a write only if no other instance has made it. */
export function createRenewal(own: Registration, { store: open, system, log }: RenewalParts) {
  const { clock } = system;
  const key = keyOf(own);
  let isFirstLook = true;
  let hasWarned = false;
  /** By the wall clock, which runs while a process is frozen, and which manual time moves. */
  let last = { atMs: 0, waitMs: 0 };
  let running: Promise<void> | undefined;

  /** @returns how long to wait for the next look */
  const renew = async (): Promise<number> => {
    const store = await open();
    if (!store) return 0;
    const stored = await settledGet({ store, system, storeTimeoutMs }, key);
    const waitMs = renewalWaitMs(stored, own, isFirstLook);
    if (waitMs === 0) {
      const record = { v: 1, rev: (stored?.record.rev ?? 0) + 1, runId: '', ...own } as const;
      const put = store.put(key, record, stored?.version ?? 'absent', keepMsOf(own));
      // After a conflict another instance has just written it.
      await within(clock, storeTimeoutMs, 'STORE_UNAVAILABLE', 'put', put);
    }
    isFirstLook = false;
    return waitMs || renewEveryMs;
  };

  const failed = (error: unknown): number => {
    // A process without CPU between requests times out without a fault, so one failure is no reason for a warning.
    const isRepeated = last.waitMs === retryMs && !hasWarned;
    hasWarned ||= isRepeated;
    log[isRepeated ? 'warn' : 'debug'](
      { reason: textOf(error) },
      'service not registered; commands and the console may need flags to find it',
    );
    return retryMs;
  };

  /** Renews the registration if that is due. @returns the renewal that is under way, which never rejects */
  return (): Promise<void> | undefined => {
    if (running || Math.abs(clock.nowMs() - last.atMs) < last.waitMs) return running;
    running = renew()
      .catch(failed)
      .then((waitMs) => {
        last = { atMs: clock.nowMs(), waitMs };
        running = undefined;
      });
    return running;
  };
}
