import type { Verdict } from '../../core/delivery.ts';
import { ToolkitError } from '../../core/errors.ts';
import type { Message } from '../../core/message.ts';
import type { Directive, EndedReplay, Replay } from '../directives/decide.ts';

// How a replay begins and ends. Pub/Sub does not say what a seek will redeliver, so a replay ends
// when its messages have stopped arriving (protocol 11.4).

/** How often each worker reports on a running replay. */
export const reportEveryMs = 60_000;
/** Pub/Sub's longest back-off, and its longest ack deadline. */
export const longestRedeliveryMs = 600_000;

/**
 * @throws IN_PROGRESS if a later replay is stored, because workers follow only the latest replay
 */
export function checkNotReplaced(directive: Directive, { atMs }: Replay): void {
  const storedMs = directive.replay?.atMs ?? 0;
  if (storedMs > atMs)
    throw new ToolkitError(
      'IN_PROGRESS',
      `another replay was requested at ${new Date(storedMs).toISOString()}, and has replaced this replay; if you still need this replay, run it again when the other has ended`,
    );
}

/** @throws IN_PROGRESS if a later replay was stored first */
export function withReplay(directive: Directive, replay: Replay): Directive {
  checkNotReplaced(directive, replay);
  return { ...directive, replay };
}

function ended(directive: Directive, result: EndedReplay['result'], endedMs: number): Directive {
  const { replay, ...rest } = directive;
  if (!replay) return directive;
  const { fromMs, atMs } = replay;
  return {
    ...rest,
    endedReplay: { fromMs, atMs, endedMs, result },
    ...(result === 'cancelled' && { cancelledReplayMs: atMs }),
  };
}

/** A replay that has finished may still block a stream, or wait for a retry. */
export function withReplayCancelled(directive: Directive, nowMs: number): Directive {
  const { replay, endedReplay } = directive;
  if (replay || endedReplay?.result !== 'finished') return ended(directive, 'cancelled', nowMs);
  return { ...directive, cancelledReplayMs: endedReplay.atMs };
}

/** In manual time, a running replay can have the same time as a cancelled replay. */
export const isReplayCancelled = ({ replay, cancelledReplayMs = 0 }: Directive, atMs: number) =>
  atMs <= cancelledReplayMs && replay?.atMs !== atMs;

/**
 * Whether the end of a delivery counts as progress. A message that is nacked again and again must
 * not keep the replay running, unless its store is down, or Pub/Sub holds later messages of its
 * ordering key back.
 */
export const isProgress = ({ orderingKey }: Message, { kind, reason }: Verdict): boolean =>
  kind !== 'nack' || reason === 'storeUnavailable' || (orderingKey !== '' && reason !== 'early');

/** What a worker has seen of a replay since its last report. */
export type ReplayReport = Pick<Replay, 'atMs'> &
  Readonly<Record<'hasProgress' | 'hasMessages', boolean>>;

/** Whether a report contradicts the stored replay, and so must not wait for its usual time. */
export const isUrgent = ({ quietMs, hasMessages }: Replay, report: ReplayReport): boolean =>
  report.hasProgress && (quietMs !== undefined || (report.hasMessages && !hasMessages));

/**
 * Records a worker's report. A replay ends only after two reports without progress, because the
 * first may follow a time in which no worker was running.
 */
export function withReport(directive: Directive, report: ReplayReport, nowMs: number): Directive {
  const { replay, pausedMs, resumedMs = 0 } = directive;
  if (replay?.atMs !== report.atMs) return directive;
  const { quietMs = 0, ...running } = replay;
  const sinceMs = Math.max(replay.progressMs ?? 0, replay.untilMs, resumedMs);
  // Protection: a replay does not end while its messages arrive.
  if (report.hasProgress) {
    if (!isUrgent(replay, report) && nowMs - sinceMs < reportEveryMs) return directive;
    const found = report.hasMessages && { hasMessages: true };
    return { ...directive, replay: { ...running, ...found, progressMs: nowMs } };
  }
  if (pausedMs !== undefined || nowMs - sinceMs < 2 * reportEveryMs) return directive;
  if (quietMs < sinceMs) return { ...directive, replay: { ...running, quietMs: nowMs } };
  if (nowMs - quietMs < longestRedeliveryMs) return directive;
  // Protection: a replay ends when no more messages arrive.
  return ended(directive, replay.hasMessages === false ? 'empty' : 'finished', nowMs);
}
