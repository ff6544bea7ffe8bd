import { jittered } from '../core/time.ts';
import type { SharedRecordParts } from '../execution/scheduling/shared-records.ts';
import type { DueWork } from '../execution/scheduling/timer-driver.ts';
import {
  isUsefulRound,
  type RelayAlert,
  type RoundCounts,
  recentIdleWakeups,
  standbyRules,
} from './decide.ts';
import { createFleet } from './fleet.ts';

const never = Number.NEGATIVE_INFINITY;

/**
 * Keeps the cost of a message from growing with the number of processes (protocol 3.13). Every
 * listening relay pays for every entry, so a relay that is woken needlessly stops listening. Relays
 * on standby take turns to sweep for entries that their writer has abandoned. An alert, or a sweep
 * that publishes something, makes them listen again.
 * @param parts `system` has the store's clock. `onHandover` is called when a relay that published
 * for other processes has stopped
 */
export function startStandby(
  parts: SharedRecordParts & { readonly alwaysListens: boolean; onHandover(): void },
) {
  const { system, alwaysListens } = parts;
  const { clock } = system;
  const fleet = createFleet(parts);
  /** Standby lasts for a number of sweeps, so that a larger fleet does not listen more often. */
  let sweepsLeft = 0;
  let sweepAtMs = never;
  let reservedUntilMs = never;
  let idleWakeupsAtMs: number[] = [];
  /** A period without standby, and the counts that decide whether another follows. */
  let needed = { untilMs: never, useful: 0, wakeups: 0 };
  let publishedAtMs = never;
  let alertedAtMs = never;
  let ownFailureAtMs = never;
  /** The last due time that any watch has reported. */
  let reportedAtMs: number | undefined;
  /** Whether the next rest must end at once, because the relay was woken during a pass. */
  let isWakeOwed = false;
  let endRest: (() => void) | undefined;

  const isOn = () => sweepsLeft > 0;
  const hasOwnFailure = () => clock.monotonicMs() - ownFailureAtMs < standbyRules.neededMs;

  const listen = () => {
    sweepsLeft = 0;
    idleWakeupsAtMs = [];
    if (endRest) endRest();
    else isWakeOwed = true;
  };

  const keepListening = () => {
    needed = { untilMs: clock.monotonicMs() + standbyRules.neededMs, useful: 0, wakeups: 0 };
    if (isOn()) listen();
  };

  const countWakeup = () => {
    const nowMs = clock.monotonicMs();
    needed.wakeups += 1;
    idleWakeupsAtMs = recentIdleWakeups([...idleWakeupsAtMs, nowMs], nowMs);
  };

  const standByIfIdle = () => {
    const nowMs = clock.monotonicMs();
    if (alwaysListens || isOn() || nowMs < needed.untilMs) return;
    if (nowMs - alertedAtMs < standbyRules.alertMs) return;
    if (recentIdleWakeups(idleWakeupsAtMs, nowMs).length < standbyRules.idleWakeupCount) return;
    if (needed.useful > needed.wakeups * standbyRules.usefulShare) return keepListening();
    sweepsLeft = standbyRules.sweepCount;
    idleWakeupsAtMs = [];
    sweepAtMs = Math.max(
      hasOwnFailure() ? never : reservedUntilMs,
      nowMs + jittered(system, standbyRules.sweepEveryMs),
    );
  };

  const stopAlerts = fleet.watchAlerts((alert: RelayAlert) => {
    if (alert === 'failed') alertedAtMs = clock.monotonicMs();
    else reservedUntilMs = never;
    if (alert === 'handover') parts.onHandover();
    if (isOn() || alert === 'handover') listen();
  });

  let alerting: Promise<void> | undefined;
  /** Asks the other relays to try what this one cannot publish. */
  const failed = () => {
    if (hasOwnFailure()) ownFailureAtMs = clock.monotonicMs();
    // A relay that kept listening would take every retry before a sweep could.
    needed = { untilMs: never, useful: 0, wakeups: 0 };
    if (clock.monotonicMs() - alertedAtMs < standbyRules.alertEveryMs) return;
    alertedAtMs = clock.monotonicMs();
    alerting = fleet.alert('failed');
  };

  return {
    isOn,
    keepListening,
    failed,
    /**
     * The other relays may belong to services that cannot publish this process's entries, so this
     * relay sweeps out of turn while its failures continue.
     */
    ownEntryFailed(): void {
      ownFailureAtMs = clock.monotonicMs();
      failed();
      sweepAtMs = Math.min(sweepAtMs, ownFailureAtMs + standbyRules.sweepEveryMs);
      if (isOn()) endRest?.();
    },
    isSweepDue: (): boolean => clock.monotonicMs() >= sweepAtMs,

    /** Call this at each sweep that is due. */
    async scheduleNextSweep(): Promise<void> {
      sweepsLeft -= 1;
      if (!isOn()) return listen();
      const waitMs = hasOwnFailure() ? standbyRules.sweepEveryMs : await fleet.reserveSweep();
      sweepAtMs = clock.monotonicMs() + waitMs;
      reservedUntilMs = sweepAtMs;
    },

    /** Records a round of the relay. */
    passed(round: RoundCounts, isSweep: boolean): void {
      if (round.published > 0) publishedAtMs = clock.monotonicMs();
      if (isSweep) {
        if (round.published > 0) keepListening();
      } else if (isUsefulRound(round)) {
        idleWakeupsAtMs = [];
        if (clock.monotonicMs() < needed.untilMs) needed.useful += 1;
      } else {
        if (round.held + round.published + round.failed > 0) countWakeup();
        standByIfIdle();
      }
    },

    /**
     * Wraps the store's watch, whose reports count as needless until a round is useful. On standby,
     * it reports the next sweep instead.
     */
    watching:
      (watch: DueWork['watch']): DueWork['watch'] =>
      (fromMs, onNext, onError) => {
        const wake = () => onNext(clock.nowMs());
        const onReport = (dueAtMs: number | undefined) => {
          if (dueAtMs !== undefined && dueAtMs !== reportedAtMs) {
            reportedAtMs = dueAtMs;
            countWakeup();
            // For an entry that is due, the round decides: no other relay may be listening.
            if (dueAtMs > clock.nowMs() + standbyRules.abandonedMs) standByIfIdle();
          }
          if (isOn()) wake();
          else onNext(dueAtMs);
        };
        let stop: (() => void) | undefined;
        if (isWakeOwed) wake();
        else if (isOn()) onNext(clock.nowMs() + Math.ceil(sweepAtMs - clock.monotonicMs()));
        else stop = watch(fromMs, onReport, onError);
        isWakeOwed = false;
        endRest = wake;
        return () => {
          if (endRest === wake) endRest = undefined;
          stop?.();
        };
      },

    /** Alerts the other relays if they may rely on this one. */
    async stop(): Promise<void> {
      stopAlerts();
      await alerting;
      const nowMs = clock.monotonicMs();
      if (nowMs - publishedAtMs < standbyRules.neededMs) await fleet.alert('handover');
      else if (nowMs < reservedUntilMs) await fleet.alert('stopped');
    },
  };
}
