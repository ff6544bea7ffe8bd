import type { Registration, ServiceRecord } from '../backends/store/services.ts';
import type { RecordStore, Stored, System } from '../core/ports.ts';
import { isReadable, settledGet, versionOrAbsent } from '../core/records.ts';
import { withTimeout } from '../core/time.ts';
import type { WorkerActivity } from './activity.ts';
import {
  registrationIn,
  registrationKeyOf,
  registrationRetentionMs,
  renewalWaitMs,
  renewEveryMs,
} from './decide.ts';
import { activityIn, hasCounts, mergedActivity, writerStateIn } from './decide-activity.ts';
import { historyIn, nextHistory } from './decide-history.ts';

export type RenewalParts = {
  /** `undefined` while this process has no database. */
  readonly store: () => Promise<RecordStore<ServiceRecord> | undefined>;
  readonly system: System;
  /** Called before a registration of another project is replaced. */
  readonly beforeReplacing?: (() => Promise<unknown>) | undefined;
  /** @param isRepeated the attempt before has failed too */
  onFailure(error: unknown, isRepeated: boolean): void;
};

export type Renewal = {
  isRegistered(): boolean;
  /** Whether this process wrote the record last, and is due to write it again. */
  isWriteDue(): boolean;
  /** Whether another instance keeps all records of this group current. */
  isLeftToOther(group: string): boolean;
  /** Whether this worker has counts, a pause or its first tick to report now, whoever keeps the record current. */
  isReportDue(): boolean;
  /** Makes the unreported counts due, because the worker is about to stop. */
  hurry(): void;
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
/** Workers that report at the same moment conflict. */
const maxTries = 3;
/** Longer than the interval of a process's checks, so that a running instance keeps its group. */
const takeOverMs = 120_000;

/**
 * Keeps one registration in the store: about one write every five minutes, however many idle
 * instances share it, and a read for each of the others. An instance that has handled messages adds
 * its counts, at most once in that time.
 */
export function createRenewal(
  own: Registration,
  { store: open, system, onFailure, beforeReplacing }: RenewalParts,
  activity?: WorkerActivity,
  dedupTtlMs = 0,
): Renewal {
  const { clock } = system;
  const key = registrationKeyOf(own);
  const { project } = own.service;
  let isRegistered = false;
  /** By the wall clock, which runs while a process is frozen, and which manual time moves. */
  let last = { atMs: 0, waitMs: 0 };
  let running: Promise<void> | undefined;

  /**
   * This process's own last write. Unless another instance has written since, the next one needs no
   * read.
   */
  let written: Pick<Stored<ServiceRecord>, 'version' | 'record'> | undefined;
  /** This worker's last attempt to report, and the states that it has reported. */
  const report = { atMs: Number.NEGATIVE_INFINITY, waitMs: 0, isPaused: false, hasTicked: false };

  const isReportDue = (): boolean =>
    activity !== undefined &&
    (activity.isPaused() !== report.isPaused ||
      activity.hasTicked() !== report.hasTicked ||
      (activity.hasUnreported() && Math.abs(clock.nowMs() - report.atMs) >= report.waitMs));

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
    const isReporting = isReportDue();
    const isPaused = activity?.isPaused() ?? false;
    const hasTicked = activity?.hasTicked();
    if (isReporting)
      Object.assign(report, { atMs: clock.nowMs(), waitMs: retryMs, isPaused, hasTicked });
    const store = await open();
    if (!store) return 0;
    let expected = written;
    written = undefined;
    if (!expected) {
      const stored = await settledGet({ store, system, storeTimeoutMs }, key);
      const waitMs = waitAfter(stored);
      // The worker that this one replaces may have been paused.
      const wasPaused = writerStateIn(stored?.record)?.isPaused === true;
      const isTtlShorter = dedupTtlMs < (historyIn(stored?.record)?.dedupTtlMs ?? 0);
      const isStale = !isRegistered && (wasPaused || isTtlShorter);
      const mustWrite = (isReporting || isStale) && isReadable(Object(stored?.record));
      isRegistered ||= waitMs > 0;
      if (waitMs > 0 && !mustWrite) return waitMs;
      expected = stored;
    }
    for (let tries = 1; ; tries++) {
      const replaced = registrationIn(expected?.record);
      if (replaced && replaced.service.project !== project) await beforeReplacing?.();
      const history = nextHistory(expected, { project, dedupTtlMs }, clock.nowMs());
      const rev = (expected?.record.rev ?? 0) + 1;
      const counts = activity?.take();
      const sum = counts && mergedActivity(activityIn(expected?.record), counts, clock.nowMs());
      const reported = sum && { activity: { ...sum, rev, isPaused } };
      const record = { v: 1, rev, runId: group, ...own, ...reported, history } as const;
      const keepMs = registrationRetentionMs(own);
      // The counts of a write with an unknown outcome are dropped, so that none is added twice.
      const put = store.put(key, record, versionOrAbsent(expected), keepMs);
      const result = await withTimeout(clock, storeTimeoutMs, 'put', put);
      if ('version' in result) {
        written = { version: result.version, record };
        if (counts?.buckets.some(hasCounts))
          Object.assign(report, { atMs: clock.nowMs(), waitMs: renewEveryMs });
        otherGroup = '';
        isRegistered = true;
        return renewEveryMs;
      }
      if (counts) activity?.restore(counts);
      expected = result.conflict;
      const mayRepeat = isReporting && tries < maxTries && isReadable(Object(expected?.record));
      if (!mayRepeat) return waitAfter(result.conflict);
    }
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
    isReportDue,
    hurry() {
      report.waitMs = 0;
    },
    renew(group, isEarly) {
      if (running || !(isDue() || isReportDue() || (isEarly && written))) return running;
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
