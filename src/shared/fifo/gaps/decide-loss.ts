import { attribute } from '../../core/message.ts';
import { keptAttributesOf } from '../../outbox/decide.ts';
import { markLagMs } from '../../outbox/options.ts';
import type { DatedEntry } from '../../outbox/store.ts';
import type { GapDelayState } from '../options.ts';

/** An operator's statement of a loss of messages (protocol 11.3), applied to one gap. */
export type Loss = {
  /** Missing messages that were published before this time will never arrive. */
  readonly beforeMs: number;
  /** Whether the message after the gap says that its predecessors were numbered and due by then. */
  readonly coversGap: boolean;
  /** False while such messages may still be in the backlog. */
  readonly isCertain: boolean;
};

type LossFacts = {
  readonly beforeMs: number;
  /** `earlierUntilMs` of the message after the gap. */
  readonly earlierMs: number | undefined;
  readonly nowMs: number;
  readonly retentionMs: number;
  readonly gapTimeoutMs: number;
  /** For how long the stream has waited. */
  readonly waitingMs: number;
  /** The time since this process received a message that was published before `beforeMs`. */
  readonly quietMs: number;
};

export function lossOf(facts: LossFacts): Loss {
  const { beforeMs, earlierMs, nowMs, retentionMs, gapTimeoutMs, waitingMs, quietMs } = facts;
  const hasExpired = nowMs - beforeMs >= retentionMs;
  return {
    beforeMs,
    coversGap: earlierMs !== undefined && earlierMs < beforeMs,
    // Protection: a message that may still be in the backlog is not skipped as lost.
    isCertain: quietMs >= gapTimeoutMs && (hasExpired || waitingMs >= gapTimeoutMs),
  };
}

/** Whether the message of an outbox entry was published before the loss. */
export function predatesLoss(
  dated: DatedEntry,
  delay: GapDelayState | undefined,
  { beforeMs, coversGap }: Loss,
): boolean {
  const { entry, writtenAtMs } = dated;
  if (entry.state === 'pending' || writtenAtMs >= beforeMs) return false;
  if (entry.dueAtMs !== undefined)
    return delay
      ? (delay.state === 'fired' || delay.state === 'cancelled') && delay.writtenAtMs < beforeMs
      : coversGap;
  const dueAtMs = dueAtMsInAttributes(dated);
  return dueAtMs === undefined || dueAtMs + markLagMs < beforeMs;
}

/** When a message is due, if its attributes ask a delay service to hold the message back. */
export function dueAtMsInAttributes({ entry, writtenAtMs }: DatedEntry): number | undefined {
  const { [attribute.deliverAt]: deliverAt, [attribute.delayMs]: delayMs } =
    keptAttributesOf(entry) ?? {};
  if (deliverAt !== undefined) return Date.parse(deliverAt);
  return delayMs === undefined ? undefined : writtenAtMs + Number(delayMs);
}
