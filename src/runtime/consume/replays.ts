import type { Context, VerdictHandler } from '../../shared/core/delivery.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import type { Message } from '../../shared/core/message.ts';
import type { Job } from '../../shared/execution/job.ts';
import type { DueSource } from '../../shared/execution/scheduling/due-source.ts';
import type { Directive, EndedReplay, Replay } from '../../shared/fifo/directives/decide.ts';
import { changeDirective } from '../../shared/fifo/directives/store.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import {
  isProgress,
  isUrgent,
  type ReplayReport,
  reportEveryMs,
  withReport,
} from '../../shared/fifo/replay/decide-progress.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { createControls } from './controls.ts';
import type { Wrapper } from './wrappers.ts';

// What the replay of a subscription adds to its deliveries.

const storeTimeoutMs = fifoOptions.storeTimeoutMs.default;

interface ReplayProgressRules {
  readonly isPushed?: boolean | undefined;
  /** Called in the worker that has ended a replay, with the replayed time. */
  onEnd(fromMs: number): Promise<void>;
}

/** Reports whether a worker still receives replayed messages, which ends the replay once none does. */
export function createReplayProgress(
  { system, log, directives }: Pick<RuntimeContext, 'system' | 'log' | 'directives'>,
  controls: Pick<
    ReturnType<typeof createControls>,
    'directive' | 'directiveName' | 'unpausedMs' | 'isPaused'
  >,
  { isPushed = false, onEnd }: ReplayProgressRules,
) {
  const { clock } = system;
  const { directiveName: subscription } = controls;
  const running = new Set<{ readonly sinceMs: number }>();
  let unreported: ReplayReport | undefined;
  let reportedAtMs = Number.NEGATIVE_INFINITY;
  let reporting: Promise<unknown> | undefined;

  const noteProgress = ({ atMs }: Replay, isIncluded: boolean): void => {
    const hasMessages = isIncluded || (unreported?.atMs === atMs && unreported.hasMessages);
    unreported = { atMs, hasProgress: true, hasMessages };
  };

  const logEnd = ({ result, fromMs }: EndedReplay): void => {
    if (result !== 'empty') log.info({ subscription, fromMs }, 'replay finished');
    else
      log.warn(
        { subscription, fromMs },
        'replay ended without a message; check its time, and that Pub/Sub already retained acked messages then',
      );
  };

  const write = async (report: ReplayReport): Promise<void> => {
    const store = await directives.collection();
    if (!store) return;
    const changed = await changeDirective(
      { store, system, storeTimeoutMs },
      subscription,
      (directive, nowMs) => withReport(directive, report, nowMs),
    );
    if (unreported === report) unreported = undefined;
    const ended = changed?.replay ? undefined : changed?.endedReplay;
    if (ended) logEnd(ended);
    await directives.read();
    if (ended) await onEnd(ended.fromMs);
  };

  /** Never rejects. */
  const reportIfDue = async (): Promise<unknown> => {
    const { replay } = controls.directive();
    if (!replay || reporting !== undefined) return;
    const nowMs = clock.nowMs();
    const [oldest] = running;
    // Slow handlers keep further messages in Pub/Sub.
    if (oldest && nowMs - oldest.sinceMs >= reportEveryMs) noteProgress(replay, false);
    const { atMs } = replay;
    const report =
      unreported?.atMs === atMs ? unreported : { atMs, hasProgress: false, hasMessages: false };
    // A push service may get a new process for each request.
    const hasListened =
      !controls.isPaused() && (isPushed || controls.unpausedMs() >= reportEveryMs);
    const isDue = Math.abs(nowMs - reportedAtMs) >= reportEveryMs / 2 || isUrgent(replay, report);
    if (!isDue || !(report.hasProgress || hasListened)) return;
    reportedAtMs = nowMs;
    reporting = write(report)
      .catch(logFailure(log, 'warn', 'progress of the replay not recorded', { subscription }))
      .finally(() => {
        reporting = undefined;
      });
    return reporting;
  };

  const source: DueSource = {
    runDue: () => reportIfDue().then(() => ({ done: 0, failed: 0, more: false })),
    nextDueAtMs: async () => controls.directive().replay && clock.nowMs() + reportEveryMs,
    start() {
      if (isPushed) return undefined;
      let cancel: (() => void) | undefined;
      const schedule = (): void => {
        if (!controls.directive().replay) return;
        cancel ??= clock.after(reportEveryMs, () => {
          cancel = undefined;
          void reportIfDue();
          schedule();
        });
      };
      const stopFollowing = directives.onChange(schedule, false);
      schedule();
      return {
        async stop() {
          stopFollowing();
          cancel?.();
        },
      };
    },
  };

  const watch = async (
    replay: Replay,
    handle: VerdictHandler,
    message: Message,
    context: Context,
  ) => {
    const publishedMs = message.publishTimeMs ?? Number.POSITIVE_INFINITY;
    const delivery = { sinceMs: clock.nowMs() };
    const isOld = publishedMs <= replay.untilMs;
    if (isOld) running.add(delivery);
    const verdict = await handle(message, context).finally(() => running.delete(delivery));
    if (isOld && isProgress(message, verdict))
      noteProgress(replay, publishedMs >= replay.fromMs && publishedMs <= replay.atMs);
    await reportIfDue();
    return verdict;
  };

  return {
    source,
    watching:
      (handle: VerdictHandler): VerdictHandler =>
      (message, context) => {
        const { replay } = controls.directive();
        return replay ? watch(replay, handle, message, context) : handle(message, context);
      },
    /** Covers parked messages, and messages whose first replayed attempt fails. */
    onRun({ context: { isReplayed, attempt = 1 } }: Job): void {
      const replay = isReplayed && attempt === 1 && controls.directive().replay;
      if (replay) noteProgress(replay, true);
    },
  };
}

export interface ReplayRules {
  directive(): Directive;
  isInStream(message: Message): boolean;
  /** Lets a replayed message without a stream run again. Absent without deduplication. */
  readonly reopenKey?: ((message: Message, replay: Replay) => Promise<boolean>) | undefined;
}

/**
 * Reads the directives before a decision that a command may just have changed.
 * @throws STORE_UNAVAILABLE
 */
export async function refreshDirectives(directives: RuntimeContext['directives']): Promise<void> {
  await directives.read();
  await directives.confirm();
}

/** @returns a wrapper whose handler throws STORE_UNAVAILABLE and RECORD_UNREADABLE */
export const reopeningKeys =
  ({ directive, isInStream, reopenKey }: ReplayRules): Wrapper =>
  (next) =>
  (message, context) => {
    const { replay } = directive();
    // A stream applies a replay itself, when the message asks for its turn.
    const reopening = replay && !isInStream(message) ? reopenKey?.(message, replay) : undefined;
    return reopening?.then(() => next(message, context)) ?? next(message, context);
  };
