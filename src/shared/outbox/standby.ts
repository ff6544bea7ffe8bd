import type { Clock } from '../core/ports.ts';
import type { DueWork } from '../scheduling/timer-driver.ts';
import { recentIdleWakeups, standbyRules } from './decide.ts';

export type Standby = ReturnType<typeof createStandby>;

/**
 * Keeps the reads of a message from growing with the number of processes. Every listening relay
 * pays for every entry, so a relay that is woken by the entries of other processes stops listening.
 * It then polls only for entries that their writer has abandoned, and its process publishes its own
 * entries after each commit.
 */
export function createStandby(clock: Clock) {
  let idleWakeupsAtMs: number[] = [];
  let untilMs = Number.NEGATIVE_INFINITY;
  let neededUntilMs = Number.NEGATIVE_INFINITY;
  let endRest: (() => void) | undefined;

  const isOn = () => clock.monotonicMs() < untilMs;
  const isNeeded = () => clock.monotonicMs() < neededUntilMs;

  const countIdleWakeup = () => {
    const nowMs = clock.monotonicMs();
    if (isOn() || isNeeded()) return;
    idleWakeupsAtMs = recentIdleWakeups([...idleWakeupsAtMs, nowMs], nowMs);
    if (idleWakeupsAtMs.length === standbyRules.idleWakeupCount)
      untilMs = nowMs + standbyRules.durationMs;
  };

  /** Ends a standby, and allows none for a while. */
  const needed = () => {
    const wasOn = isOn();
    untilMs = Number.NEGATIVE_INFINITY;
    neededUntilMs = clock.monotonicMs() + standbyRules.neededMs;
    idleWakeupsAtMs = [];
    if (wasOn) endRest?.();
  };

  /** The last due time that any watch has reported. */
  let reportedAtMs: number | undefined;

  return {
    isOn,
    needed,
    /**
     * Whether the relay stands by, or may begin to before it has seen an entry that is committed
     * now.
     */
    isLikely: (): boolean =>
      isOn() || recentIdleWakeups(idleWakeupsAtMs, clock.monotonicMs()).length > 1,

    /** Records a pass of the relay. `held`: streams that another relay was publishing. */
    passed({ published, failed, held }: Record<'published' | 'failed' | 'held', number>): void {
      if (failed > 0) needed();
      else if (held > 0) countIdleWakeup();
      else if (published > 0) idleWakeupsAtMs.pop();
    },

    /**
     * Wraps the store's watch. Its reports count as needless until a pass publishes something. In
     * standby, it reports the next poll instead.
     */
    watching:
      (watch: DueWork['watch'], nowMs: () => number): DueWork['watch'] =>
      (fromMs, onNext, onError) => {
        const wake = () => onNext(nowMs());
        endRest = wake;
        const forget = () => {
          if (endRest === wake) endRest = undefined;
        };
        if (isOn()) {
          onNext(nowMs() + standbyRules.pollMs);
          return forget;
        }
        const onReport = (dueAtMs: number | undefined) => {
          if (dueAtMs !== undefined && dueAtMs !== reportedAtMs) countIdleWakeup();
          reportedAtMs = dueAtMs ?? reportedAtMs;
          if (isOn()) wake();
          else onNext(dueAtMs);
        };
        const stop = watch(fromMs, onReport, onError);
        return () => {
          forget();
          stop();
        };
      },
  };
}
