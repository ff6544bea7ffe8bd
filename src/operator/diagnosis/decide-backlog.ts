import { type Cause, missingCauses, type Problem } from '../../shared/core/diagnosis.ts';
import { renewEveryMs } from '../../shared/registry/decide.ts';
import { bucketMs } from '../../shared/registry/decide-activity.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import type { Finding } from './describe.ts';
import type { BacklogFacts, Limits } from './facts.ts';

/** A running worker checks every minute whether its report is due. */
export const reportWithinMs = renewEveryMs + 120_000;
/** A backlog shows in a report once it is this old. */
const noticedAfterMs = 30_000;

/** The latest report of each of a consumer's subscriptions that has a running worker. */
export function backlogFactsOf(
  subscriptions: readonly RegisteredSubscription[],
  nowMs: number,
): BacklogFacts[] {
  return subscriptions.flatMap(({ activity, lastSeenAtMs }) => {
    const handledAtMs = Math.min(activity?.lastHandledAtMs ?? 0, lastSeenAtMs);
    // The first heartbeat of a new worker says nothing about the backlog of the others.
    const atMs = [handledAtMs, lastSeenAtMs].find((one) => nowMs - one < reportWithinMs);
    if (!activity || atMs === undefined) return [];
    const recent = activity.buckets.filter(({ startMs }) => startMs > atMs - 2 * bucketMs);
    return {
      atMs,
      oldestMs: Math.max(0, ...recent.map(({ waits }) => waits?.oldestMs ?? 0)),
      oldestAckedMs: Math.max(0, ...recent.map(({ oldestAckedMs = 0 }) => oldestAckedMs)),
    };
  });
}

/**
 * Whether a wait was no more than twice as long as that of other messages, when the workers last
 * reported. Otherwise they are idle, or newer messages overtake it.
 */
function isUsual(sinceMs: number, atMs: number, usualMs: number): boolean {
  // Protection: a stream that newer messages overtake is reported.
  return atMs - sinceMs <= 2 * usualMs + noticedAfterMs;
}

/** @param usual the reports by which the wait is usual */
const waitingBy = (usual: readonly { readonly usualMs: number }[]) =>
  ({
    level: 'waiting',
    backlog: usual.some(({ usualMs }) => usualMs >= noticedAfterMs) ? 'reported' : 'unconfirmed',
  }) as const;

const mayBeInPubSub: readonly Cause[] = [...missingCauses, 'filtered'];

/** Corrects a finding that was made without regard to the backlog of busy workers. */
export function withBacklog(
  finding: Finding,
  reports: readonly BacklogFacts[],
  limits?: Limits,
): Finding {
  const { cause, action, sequence, epoch, isPublisherUnseen, isStalled } = finding;
  const { sinceMs = 0, dueAtMs = sinceMs } = finding;
  if (mayBeInPubSub.includes(cause)) {
    // With a short gap timeout, its user does not want to wait for the next report.
    const waitsForReport = (limits?.gapTimeoutMs ?? 0) >= renewEveryMs;
    const usual = reports
      .map(({ atMs, oldestAckedMs }) => ({ atMs, usualMs: oldestAckedMs }))
      .filter(
        ({ atMs, usualMs }) =>
          (waitsForReport || usualMs >= noticedAfterMs) && isUsual(sinceMs, atMs, usualMs),
      );
    // Protection: a message in the backlog of its subscription is not missing.
    if (usual.length === 0) return finding;
    return {
      ...waitingBy(usual),
      cause: 'undelivered',
      sequence,
      epoch,
      sinceMs,
      isPublisherUnseen,
    };
  }
  const usual = reports
    .map(({ atMs, oldestMs, oldestAckedMs }) => ({
      atMs,
      usualMs: Math.max(oldestMs, oldestAckedMs),
    }))
    .filter(({ atMs, usualMs }) => isUsual(dueAtMs, atMs, usualMs));
  // Protection: stored work behind a backlog is not overdue.
  if (usual.length === 0) return finding;
  if (cause === 'not-swept')
    return { ...finding, ...waitingBy(usual), cause: action ? 'parked' : 'undelivered' };
  return cause === 'retry-requested' && isStalled && !finding.deadLetter
    ? { ...finding, ...waitingBy(usual), isStalled: false }
    : finding;
}

/**
 * Of overdue messages whose number falls, those that belong to the backlog. One that has waited more
 * than twice as long as the newest of them is being overtaken.
 */
export function inDrainingBacklog(late: readonly Problem[], nowMs: number): Problem[] {
  const usualMs = nowMs - Math.max(...late.map(lateSinceOf));
  return late.filter((one) => isUsual(lateSinceOf(one), nowMs, usualMs));
}

/** A retry or a delayed message is late only from its due time. */
export const lateSinceOf = ({ diagnosis: { cause, sinceMs, dueAtMs } }: Problem): number =>
  (cause === 'retry-requested' ? dueAtMs : undefined) ?? sinceMs ?? dueAtMs ?? 0;
