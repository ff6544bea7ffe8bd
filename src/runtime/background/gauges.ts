import { textOf } from '../../shared/core/errors.ts';
import { lazy } from '../../shared/core/lazy.ts';
import type { GaugeValue } from '../../shared/core/ports.ts';
import { waitAtMost } from '../../shared/core/time.ts';
import type { DueSource } from '../../shared/execution/scheduling/due-source.ts';
import { type RunningWork, startDueWork } from '../../shared/execution/scheduling/timer-driver.ts';
import type { RuntimeContext } from '../context/context.ts';
import { gaugesValidMs, reportEveryMs, reporterLeaseMs } from './decide-reporter.ts';
import { createReporterLease } from './reporter-lease.ts';

/** Keeps the first report out of a cold start. */
const firstReportMs = 5_000;
const timerMs = 60_000;
/** A collection then gets the previous values. Half of Prometheus's default scrape timeout. */
const collectionWaitMs = 5_000;
/** Ticks report for this long after a collection. */
const collectedWithinMs = 3 * reporterLeaseMs;
const closeWaitMs = 1_000;

/** Reads the current values from the database. */
export type ReadGauges = () => Promise<readonly GaugeValue[]>;

type Parts = Pick<
  RuntimeContext,
  'config' | 'userMeter' | 'store' | 'storeSetup' | 'system' | 'log'
>;

/**
 * Reports the gauges, from the one process that holds the lease. A meter that observes
 * decides when: its collections start the reads. Any other meter gets the values from a timer.
 * Ticks serve both. Times are by the wall clock, which runs while a process is frozen.
 */
export function createGauges(
  { config, userMeter, store, storeSetup, system, log }: Parts,
  read: ReadGauges,
) {
  const { clock } = system;
  const meter = config.preset.hasTicks ? userMeter : undefined;
  const lease = lazy(async () => createReporterLease((await store()).relayLeases, system));
  const never = Number.NEGATIVE_INFINITY;
  const ageOf = (atMs: number) => Math.abs(clock.nowMs() - atMs);
  let latest = { values: [] as readonly GaugeValue[], atMs: never };
  let lastTry = { atMs: never, waitMs: 0 };
  let collectedAtMs = never;
  let running: Promise<void> | undefined;
  let hasFailed = false;
  let isClosed = false;

  /** @returns how long to wait for the next try */
  const report = async (isTick: boolean): Promise<number> => {
    if (!config.hasDatabase && !(await storeSetup.exists())) return reporterLeaseMs;
    const standByMs = await (await lease()).acquire(isTick);
    if (standByMs > 0) {
      latest = { values: [], atMs: never };
      return standByMs;
    }
    const values = await read();
    latest = { values, atMs: clock.nowMs() };
    hasFailed = false;
    if (!meter?.observe && !isClosed)
      for (const { name, attributes, value } of latest.values)
        meter?.record(name, attributes, value);
    return reportEveryMs;
  };

  const failed = async (error: unknown): Promise<number> => {
    if (!isClosed)
      log[hasFailed ? 'debug' : 'warn']({ reason: textOf(error) }, 'gauges not updated');
    hasFailed = true;
    // Another process may be able to read them.
    await lease.current()?.release();
    return reportEveryMs;
  };

  /** Never rejects. */
  const reportIfDue = async (isTick: boolean): Promise<void> => {
    // A tick does not wait for the lease of another process to expire.
    const waitMs = isTick ? Math.min(lastTry.waitMs, reportEveryMs) : lastTry.waitMs;
    if (isClosed || running || ageOf(lastTry.atMs) < waitMs) return running;
    const atMs = clock.nowMs();
    running = report(isTick)
      .catch(failed)
      .then((nextMs) => {
        lastTry = { atMs, waitMs: nextMs };
        running = undefined;
      });
    return running;
  };

  const collect = async (): Promise<readonly GaugeValue[]> => {
    collectedAtMs = clock.nowMs();
    await waitAtMost(clock, collectionWaitMs, reportIfDue(false));
    return !isClosed && ageOf(latest.atMs) < gaugesValidMs ? latest.values : [];
  };
  let stopObserving = meter?.observe?.(collect);

  const pass = async (isTick: boolean): Promise<false> => {
    if (!meter || isClosed) return false;
    if (!meter.observe || (isTick && ageOf(collectedAtMs) < collectedWithinMs))
      await reportIfDue(isTick);
    else if (collectedAtMs === never) {
      // An OpenTelemetry SDK may start after `connect`.
      stopObserving?.();
      stopObserving = meter.observe(collect);
    }
    return false;
  };

  const start = (): RunningWork | undefined => {
    const timer =
      meter &&
      startDueWork({
        name: 'the gauges',
        pass: () => pass(false),
        pollMs: () => timerMs,
        recheckMs: timerMs,
        firstPassMs: firstReportMs,
        clock,
        log,
      });
    // `close` waits for a report in progress, but only briefly.
    return timer && { stop: async () => void timer.stop() };
  };
  let ownTimer: RunningWork | undefined;

  const source: DueSource = {
    runDue: () => pass(true).then(() => ({ done: 0, failed: 0, more: false })),
    settle: () => pass(false),
    start,
  };
  return {
    source,
    /** For a process that pulls: with `relay: false` nothing else starts the source. */
    startWithoutRelay(): void {
      if (!config.relays) ownTimer ??= start();
    },
    /** Withdraws the values, and lets another process take over. */
    async close(): Promise<void> {
      isClosed = true;
      stopObserving?.();
      await ownTimer?.stop();
      if (!running && !lease.current()?.isHeld()) return;
      const released = Promise.resolve(running).then(() => lease.current()?.release());
      await waitAtMost(clock, closeWaitMs, released);
    },
  };
}
