import { logFailure } from '../../core/log-failure.ts';
import type { Log, System } from '../../core/ports.ts';
import {
  checkIntervalMs,
  isOverdue,
  lostReportMs,
  planCheck,
  standbyTimes,
} from './decide-duty.ts';
import type { DueWork } from './timer-driver.ts';

/** The queries for the earliest due time. `system` has the store's clock. */
export type DueTimes = Pick<DueWork, 'name' | 'isWatchPolled'> & {
  readonly system: System;
  readonly log: Log;
  nextDueAtMs(): Promise<number | undefined>;
  /** @param mayLag reports may wait for the store's next poll */
  watch(...call: [...Parameters<DueWork['watch']>, mayLag?: boolean]): () => void;
};

type Claims = { readonly won: number; readonly lost: number };

const never = Number.POSITIVE_INFINITY;
/** The least wait after a check that failed. */
const recheckMs = 10_000;
/** Keeps a correction of the clock from making a check just too early. */
const clockErrorMs = 100;

/**
 * Checks for records that their owner has left overdue.
 * @param help claims some due records
 */
export function startStandbyChecks(
  records: DueTimes,
  rank: () => number,
  help: () => Promise<Claims>,
) {
  const { name, system, log } = records;
  const { clock } = system;
  const spread = system.random();
  const intervalMs = () => checkIntervalMs(rank(), spread);
  let dueAtMs: number | undefined;
  // These times are on the monotonic clock.
  let activeAtMs = clock.monotonicMs();
  let overdueAtMs = -never;
  let checkAtMs = never;
  /** When the earliest record that this process has stored will be overdue. */
  let ownAtMs = never;
  let cancel = () => {};
  let stopWatch: (() => void) | undefined;
  let reading: Promise<number | undefined> | undefined;
  let isChecking = false;
  let isStopped = false;

  const checkWithin = (waitMs: number) => {
    const nowMs = clock.monotonicMs();
    checkAtMs = Math.min(checkAtMs, ownAtMs, nowMs + waitMs);
    cancel();
    if (isChecking || isStopped) return;
    const leftMs = Math.max(Math.ceil(checkAtMs - nowMs), 0);
    const isSkipped = leftMs > lostReportMs && records.isWatchPolled;
    cancel = clock.after(Math.min(leftMs, lostReportMs), () =>
      isSkipped ? checkWithin(never) : void check(),
    );
  };

  const closeWatch = () => {
    stopWatch?.();
    stopWatch = undefined;
  };

  /** Each further change would cost a listener a read. */
  const onActivity = () => {
    activeAtMs = clock.monotonicMs();
    closeWatch();
    checkWithin(intervalMs());
  };

  const listen = () => {
    const onNext = (nextMs: number | undefined) => {
      if ((nextMs ?? never) < (dueAtMs ?? never) || (hasReported && nextMs !== reportedMs))
        onActivity();
      [hasReported, reportedMs] = [true, nextMs];
    };
    let hasReported = false;
    let reportedMs: number | undefined;
    stopWatch ??= records.watch(0, onNext, onActivity, true);
  };

  const look = async () => {
    reading = records.nextDueAtMs();
    const nextMs = await reading;
    // Protection: a worker on standby runs overdue records.
    const mustHelp = isOverdue(nextMs, clock.nowMs());
    const claims = mustHelp && !isStopped ? await help() : { won: 0, lost: 0 };
    const nowMs = clock.monotonicMs();
    if (mustHelp) overdueAtMs = nowMs;
    if (nextMs !== dueAtMs || claims.won > 0) activeAtMs = nowMs;
    dueAtMs = nextMs;
    const ages = { quietMs: nowMs - activeAtMs, sinceOverdueMs: nowMs - overdueAtMs };
    const checked = { ...claims, ...ages, dueAtMs, intervalMs: intervalMs() };
    return planCheck(checked, clock.nowMs(), system.random());
  };

  const check = async () => {
    isChecking = true;
    // A timer may fire a little early.
    if (ownAtMs <= clock.monotonicMs() + 1) ownAtMs = never;
    checkAtMs = never;
    const plan = await look().catch(logFailure(log, 'warn', `pass of ${name} failed`));
    isChecking = false;
    if (plan?.listens && !isStopped) listen();
    else closeWatch();
    checkWithin(plan?.waitMs ?? Math.max(intervalMs(), recheckMs));
  };

  checkWithin(intervalMs());
  return {
    /** This process has stored a record. */
    expect(storedDueAtMs: number): void {
      const waitMs = Math.max(storedDueAtMs - clock.nowMs(), 0) + standbyTimes.abandonedMs;
      ownAtMs = Math.min(ownAtMs, clock.monotonicMs() + waitMs + clockErrorMs);
      onActivity();
    },
    /** A member has called for help. The processes respond one after the other. */
    respond: () => checkWithin(system.random() * standbyTimes.sweepEveryMs),
    /** The rank has changed. A member that was displaced keeps no shorter interval. */
    rerank(isPromoted: boolean): void {
      if (!isPromoted && stopWatch) return;
      if (!isPromoted && overdueAtMs === -never) checkAtMs = never;
      checkWithin(intervalMs());
    },
    /** Does not wait for `help`, which may never get a slot. */
    async stop(): Promise<void> {
      isStopped = true;
      cancel();
      closeWatch();
      await Promise.allSettled([reading]);
    },
  };
}
