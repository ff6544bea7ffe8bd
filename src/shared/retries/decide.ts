import { failedDeadLetter, failureBehind, type Verdict, waitOf, withWait } from '../core/delivery.ts';
import { hash, type Message } from '../core/message.ts';
import type { Stored } from '../core/ports.ts';
import { endOfWait, waitFor } from '../core/wait.ts';
import type { RetryOwner } from '../dead-letters/store.ts';
import type { RetryRecord } from './store.ts';

export type RetryPolicy = {
  /** How often a message is tried in all; 0: no limit. */
  readonly attempts: number;
  readonly minMs: number;
  readonly maxMs: number;
};

/** For a message without a policy that must wait all the same. */
export const defaultBackOff: RetryPolicy = { attempts: 0, minMs: 1_000, maxMs: 600_000 };

const jitter = 1.25;

/**
 * `minMs`, doubled after each failure, and up to a quarter more; never outside of the policy's limits.
 * @param random from 0 to 1
 */
export function backOffMs({ minMs, maxMs }: RetryPolicy, failures: number, random: number): number {
  // A policy that starts at 0 still grows.
  const doubledMs = failures === 1 ? minMs : Math.max(minMs, 1) * 2 ** (failures - 1);
  const mostMs = Math.min(doubledMs * jitter, maxMs);
  const leastMs = Math.max(minMs, mostMs / jitter);
  return leastMs + (mostMs - leastMs) * random;
}

const isFailure = (verdict: Verdict): boolean => verdict.kind === 'nack' && verdict.reason === 'failed';

/** Adds the back-off to a failure. A longer wait that the handler asked for stays. */
export const withBackOff = (policy: RetryPolicy | undefined, verdict: Verdict, attempt: number, random: number): Verdict =>
  policy && isFailure(verdict)
    ? withWait(verdict, waitFor(Math.max(backOffMs(policy, attempt, random), waitOf(verdict)?.forMs ?? 0)))
    : verdict;

/** What a failure means outside of a stream: a back-off, or after the last attempt a dead letter. */
export function decideRetry(policy: RetryPolicy | undefined, verdict: Verdict, attempt: number, random: number): Verdict {
  const isLast = policy !== undefined && policy.attempts > 0 && attempt >= policy.attempts;
  if (isLast && isFailure(verdict)) return failedDeadLetter('attempts', `${attempt} attempts failed`, failureBehind(verdict));
  return withBackOff(policy, verdict, attempt, random);
}

const digestOf = ({ consumer, subscription }: RetryOwner, ...parts: string[]): string =>
  hash(JSON.stringify([consumer, subscription, ...parts])).slice(0, 32);

/** The same for each redelivery of a message (**wire**). */
export const retryIdOf = (owner: RetryOwner, { messageId }: Pick<Message, 'messageId'>): string => digestOf(owner, 'message', messageId);
/** The id of the timer of a stream (**wire**). */
export const timerIdOf = (owner: RetryOwner, stream: string): string => digestOf(owner, 'stream', stream);
/** Names the stored messages of one ordering key (**wire**). */
export const queueOf = (owner: RetryOwner, orderingKey: string): string => digestOf(owner, 'queue', orderingKey);

export const isHeld = ({ record, writtenAtMs, nowMs }: Stored<RetryRecord>): boolean =>
  record.runId !== '' && nowMs < writtenAtMs + record.leaseMs;

/** A queued message is started by the process that finishes the one before it. Its own due time only covers a crash of that process. */
export const queuedDueAtMs = (ahead: Pick<RetryRecord, 'dueAtMs'>, nowMs: number): number => Math.max(ahead.dueAtMs, nowMs) + queuedSlackMs;
export const queuedSlackMs = 60_000;

type Schedule = Pick<RetryRecord, 'dueAtMs' | 'failures' | 'deferrals' | 'agedFromMs'>;

/** When a stored message runs next, after a nack. One that asks for no wait, such as a message in progress elsewhere, gets the default back-off. */
export function rescheduled(before: Omit<Schedule, 'dueAtMs'>, verdict: Verdict, nowMs: number, random: number): Schedule {
  const failures = before.failures + (isFailure(verdict) ? 1 : 0);
  const wait = waitOf(verdict);
  if (wait) {
    const dueAtMs = Math.ceil(endOfWait(wait, nowMs));
    return { dueAtMs, failures, deferrals: 0, agedFromMs: isFailure(verdict) ? before.agedFromMs : dueAtMs };
  }
  const deferrals = before.deferrals + 1;
  // The rest of another run's lease says little about when that run ends.
  const askedMs = verdict.kind === 'nack' && verdict.reason !== 'inProgress' ? (verdict.retryAfterMs ?? 0) : 0;
  const dueAtMs = Math.ceil(nowMs + Math.max(askedMs, backOffMs(defaultBackOff, deferrals, random)));
  return { dueAtMs, failures, deferrals, agedFromMs: before.agedFromMs };
}
