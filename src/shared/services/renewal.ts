import type { RecordStore, Stored, System, Version } from '../core/ports.ts';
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

export type Renewal = {
  isRegistered(): boolean;
  /** Whether this process wrote the record last, and is due to write it again. */
  isWriteDue(): boolean;
  /** Whether another instance keeps all records of this group current. */
  isLeftToOther(group: string): boolean;
  /**
   * Renews the registration if that is due.
   * @param group empty, except for the first of several records that this process keeps current
   * @param isEarly renews a record that this process wrote last even if it is not due
   * @returns the renewal that is in progress, which never rejects
   */
  renew(group: string, isEarly: boolean): Promise<void> | undefined;
};

const storeTimeoutMs = 5_000;
const retryMs = 60_000;
/** Longer than the interval of a process's checks, so that a running instance keeps its group. */
const takeOverMs = 120_000;

/**
 * Keeps one registration in the store: about one write every five minutes, however many instances
 * share it, and a read for each of the others.
 */
export function createRenewal(
  own: Registration,
  { store: open, system, onFailure }: RenewalParts,
): Renewal {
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

  /** The group of the instance that wrote the record, if that was another one. */
  let otherGroup = '';

  /** @returns how long to wait for the next check */
  const renewNow = async (group: string): Promise<number> => {
    const waitAfter = (stored: Stored<ServiceRecord> | undefined): number => {
      const waitMs = renewalWaitMs(stored, own, !isRegistered);
      otherGroup = '';
      if (waitMs === 0 || group === '' || stored?.record.runId !== group) return waitMs;
      otherGroup = group;
      return waitMs + takeOverMs;
    };
    const store = await open();
    if (!store) return 0;
    let expected = written;
    written = undefined;
    if (!expected) {
      const stored = await settledGet({ store, system, storeTimeoutMs }, key);
      const waitMs = waitAfter(stored);
      isRegistered ||= waitMs > 0;
      if (waitMs > 0) return waitMs;
      expected = stored && { version: stored.version, rev: stored.record.rev };
    }
    const record = { v: 1, rev: (expected?.rev ?? 0) + 1, runId: group, ...own } as const;
    const put = store.put(key, record, expected?.version ?? 'absent', registrationRetentionMs(own));
    const result = await withTimeout(clock, storeTimeoutMs, 'put', put);
    if ('version' in result) written = { version: result.version, rev: record.rev };
    else return waitAfter(result.conflict);
    isRegistered = true;
    return renewEveryMs;
  };

  const failed = (error: unknown): number => {
    otherGroup = '';
    onFailure(error, last.waitMs === retryMs);
    return retryMs;
  };

  const isDue = () => Math.abs(clock.nowMs() - last.atMs) >= last.waitMs;

  return {
    isRegistered: () => isRegistered,
    isWriteDue: () => !running && written !== undefined && isDue(),
    isLeftToOther: (group: string) => group !== '' && group === otherGroup,
    renew(group, isEarly) {
      if (running || !(isDue() || (isEarly && written))) return running;
      running = renewNow(group)
        .catch(failed)
        .then((waitMs) => {
          last = { atMs: clock.nowMs(), waitMs };
          running = undefined;
        });
      return running;
    },
  };
}
