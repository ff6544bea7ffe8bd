import type { RecordStore, System, Version } from '../core/ports.ts';
import { settledGet } from '../core/records.ts';
import { withTimeout } from '../core/time.ts';
import {
  registrationKeyOf,
  registrationRetentionMs,
  renewalWaitMs,
  renewEveryMs,
} from './decide.ts';
import type { Registration, ServiceRecord } from './store.ts';

export type RenewalParts = {
  /** `undefined` while this process has no database. */
  readonly store: () => Promise<RecordStore<ServiceRecord> | undefined>;
  readonly system: System;
  /** @param isRepeated the attempt before has failed too */
  onFailure(error: unknown, isRepeated: boolean): void;
};

const storeTimeoutMs = 5_000;
const retryMs = 60_000;

/**
 * Keeps one registration in the store: about one write every five minutes, however many instances
 * share it, and a read for each of the others.
 */
export function createRenewal(own: Registration, { store: open, system, onFailure }: RenewalParts) {
  const { clock } = system;
  const key = registrationKeyOf(own);
  let isRegistered = false;
  /** By the wall clock, which runs while a process is frozen, and which manual time moves. */
  let last = { atMs: 0, waitMs: 0 };
  let running: Promise<void> | undefined;

  /**
   * This process's own last write. Unless another instance has written since, the next one needs no
   * read.
   */
  let written: { readonly version: Version; readonly rev: number } | undefined;

  /** @returns how long to wait for the next check */
  const renew = async (): Promise<number> => {
    const store = await open();
    if (!store) return 0;
    let expected = written;
    written = undefined;
    if (!expected) {
      const stored = await settledGet({ store, system, storeTimeoutMs }, key);
      const waitMs = renewalWaitMs(stored, own, !isRegistered);
      isRegistered ||= waitMs > 0;
      if (waitMs > 0) return waitMs;
      expected = stored && { version: stored.version, rev: stored.record.rev };
    }
    const record = { v: 1, rev: (expected?.rev ?? 0) + 1, runId: '', ...own } as const;
    const put = store.put(key, record, expected?.version ?? 'absent', registrationRetentionMs(own));
    const result = await withTimeout(clock, storeTimeoutMs, 'put', put);
    if ('version' in result) written = { version: result.version, rev: record.rev };
    else return result.conflict ? renewalWaitMs(result.conflict, own, !isRegistered) : 0;
    isRegistered = true;
    return renewEveryMs;
  };

  const failed = (error: unknown): number => {
    onFailure(error, last.waitMs === retryMs);
    return retryMs;
  };

  /**
   * Renews the registration if that is due.
   * @returns the renewal that is in progress, which never rejects
   */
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
