import { isRunningDuplicate, otherLeaseOf, type Verdict, waitOf } from '../../core/delivery.ts';
import { hash, type Message } from '../../core/message.ts';
import { backOffAfter, defaultBackOff, isFailure } from '../../core/retry-policy.ts';
import { endOfWait } from '../../core/wait.ts';
import { dedupOptions } from '../../dedup/options.ts';
import { redeliveryMs } from '../../dedup/retrying.ts';
import { deadLeaseWaitMs, leaseBackOffLimitMs } from '../../execution/decide-lease-wait.ts';
import type { Replay } from '../../fifo/directives/decide.ts';
import type { RetryOwner } from '../dead-letters/store.ts';
import type { RetryRecord } from './store.ts';

const digestOf = ({ consumer, subscription }: RetryOwner, ...parts: string[]): string =>
  hash(JSON.stringify([consumer, subscription, ...parts])).slice(0, 32);

/** The same for each redelivery of a message (**wire**). */
export const retryIdOf = (owner: RetryOwner, { messageId }: Pick<Message, 'messageId'>): string =>
  digestOf(owner, 'message', messageId);
/**
 * The id of the copy of a message that waits in Pub/Sub (**wire**). It differs from `retryIdOf`,
 * whose record may be the only copy left.
 */
export const copyIdOf = (owner: RetryOwner, { messageId }: Pick<Message, 'messageId'>): string =>
  digestOf(owner, 'copy', messageId);
/** The id of the timer of a stream (**wire**). */
export const timerIdOf = (owner: RetryOwner, stream: string): string =>
  digestOf(owner, 'stream', stream);
/** Names the stored messages of one ordering key (**wire**). */
export const orderingQueueOf = (owner: RetryOwner, orderingKey: string): string =>
  digestOf(owner, 'queue', orderingKey);

/**
 * By then Pub/Sub has redelivered the original. A later run could follow a discard, or the expiry
 * of the message's key.
 */
export const isStaleCopy = ({ isCopy, agedFromMs }: RetryRecord, nowMs: number): boolean =>
  isCopy === true && nowMs >= agedFromMs + redeliveryMs;

export const queuedSlackMs = 60_000;
/** This many messages at the front of a queue are due soon after its first message. */
const watchingRecords = 4;
const longestSleepHours = 24;

type Queued = Pick<RetryRecord, 'dueAtMs' | 'position'>;

export const isNearFront = (first: Queued, { position }: Queued): boolean =>
  position - first.position <= watchingRecords;

/**
 * A queued message is started by the process that finishes the one before it. Its own due time only
 * covers a crash of that process. The last message does that for the whole queue, so the middle of a
 * long queue sleeps for hours.
 */
export function queuedDueAtMs(first: Queued, own: Queued, isLast: boolean, nowMs: number): number {
  const hours = Math.min(own.position - first.position, longestSleepHours);
  const slackMs = isLast || isNearFront(first, own) ? queuedSlackMs : hours * 3_600_000;
  return Math.max(first.dueAtMs, nowMs) + slackMs;
}

type Schedule = Pick<RetryRecord, 'dueAtMs' | 'failures' | 'deferrals' | 'agedFromMs'>;

/** A message that waits for another run backs off for at most that run's lease, or else a minute. */
function backOffLimitMs(verdict: Verdict): number {
  // Nothing tells an early message that is too large to park when its turn has come.
  if (verdict.reason === 'early') return 60_000;
  const lease = otherLeaseOf(verdict);
  const leaseLimitMs = lease && leaseBackOffLimitMs(lease);
  if (leaseLimitMs !== undefined) return leaseLimitMs;
  const waitsForOtherRun =
    verdict.kind === 'nack' &&
    verdict.reason === 'inProgress' &&
    (verdict.retryAfterMs !== undefined || isRunningDuplicate(verdict));
  return waitsForOtherRun ? Math.max(verdict.retryAfterMs ?? 0, 60_000) : Number.POSITIVE_INFINITY;
}

/**
 * When a stored message runs next, after a nack. One that asks for no wait, such as a message in
 * progress elsewhere, gets the default back-off.
 */
export function rescheduledRetry(
  before: Omit<Schedule, 'dueAtMs'>,
  verdict: Verdict,
  nowMs: number,
  random: number,
): Schedule {
  const { agedFromMs } = before;
  const failures = before.failures + (isFailure(verdict) ? 1 : 0);
  const wait = waitOf(verdict);
  if (wait) {
    const dueAtMs = Math.ceil(endOfWait(wait, nowMs));
    return {
      dueAtMs,
      failures,
      deferrals: 0,
      agedFromMs: isFailure(verdict) ? agedFromMs : dueAtMs,
    };
  }
  const lease = otherLeaseOf(verdict);
  const deadMs = lease && deadLeaseWaitMs(lease);
  if (deadMs !== undefined)
    return { dueAtMs: Math.ceil(nowMs + deadMs), failures, deferrals: 0, agedFromMs };
  const deferrals = before.deferrals + 1;
  // The rest of another run's lease says little about when that run ends.
  const askedMs =
    verdict.kind === 'nack' && verdict.reason !== 'inProgress' ? (verdict.retryAfterMs ?? 0) : 0;
  // A worker that cannot look up its subscription has no policy, and continues the others' back-off.
  const step = isFailure(verdict) ? Math.max(deferrals, failures) : deferrals;
  const backOffMs = Math.min(backOffAfter(defaultBackOff, step, random), backOffLimitMs(verdict));
  const dueAtMs = Math.ceil(nowMs + Math.max(askedMs, backOffMs));
  return { dueAtMs, failures, deferrals, agedFromMs };
}

/**
 * A copy of a stored message may finish meanwhile, and its dedup record may expire before the wait
 * ends. So a record is due at its next check at the latest, which deletes it if it has become a
 * duplicate.
 */
export const withCheck = (
  dueAtMs: number,
  checkFromMs: number,
): Pick<RetryRecord, 'dueAtMs' | 'checkFromMs'> => ({
  dueAtMs: Math.ceil(Math.min(dueAtMs, checkFromMs)),
  checkFromMs: Math.ceil(checkFromMs),
});

/**
 * The time between two duplicate checks. Another worker may write the dedup record with the default
 * TTL, for example if this worker could not look up its subscription and assumed a longer retention.
 */
export const duplicateCheckIntervalMs = (ttlSeconds: number): number =>
  (Math.min(ttlSeconds, dedupOptions.ttlSeconds.default) * 1_000) / 2;

const takeOverCheckMs = 60_000;

/**
 * When to ask whether the subscription of a record was deleted. A running subscription has claimed
 * the record by then, so it causes no such call.
 */
export const takeOverCheckAtMs = (dueAtMs: number, checkedAtMs: number): number =>
  Math.max(dueAtMs, checkedAtMs) + takeOverCheckMs;

/** The position at the end of a queue. The lower half of the range is for replayed messages. */
export const positionAfter = (last: RetryRecord | undefined): number =>
  Math.max(last?.position ?? 0, 2 ** 52) + 1;

/**
 * The position of a replayed message in its queue. It was finished before any message that is stored
 * for its first run. Messages of one publish have consecutive ids.
 */
export function replayedPositionOf(
  { publishTimeMs = 0, messageId }: Message,
  { fromMs }: Replay,
): number {
  const id = Number(messageId.replace(/\D/g, '').slice(-6));
  return Math.floor(publishTimeMs - fromMs) * 1e6 + id;
}

/** Whether the message of a queue waits for its redelivery, which follows its replayed predecessors. */
export const awaitsRedelivery = (
  { queue, message, replayMs }: RetryRecord,
  replay: Replay | undefined,
): boolean =>
  replay !== undefined &&
  queue !== '' &&
  replayMs !== replay.atMs &&
  (message?.publishTimeMs ?? 0) >= replay.fromMs &&
  (message?.publishTimeMs ?? 0) <= replay.untilMs;
