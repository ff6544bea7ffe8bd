import {
  ack,
  type DeadLetter,
  failureOfVerdict,
  nack,
  type Verdict,
  verdictOfFailure,
  waitOf,
} from '../../core/delivery.ts';
import { errorCodeOf, type Failure, textOf } from '../../core/errors.ts';
import { forwardedInOrder } from '../../core/forwarded-messages.ts';
import { keyOrIdOf, logIdsOf } from '../../core/message.ts';
import { backOffAfter } from '../../core/retry-policy.ts';
import { type Wait, waitFor } from '../../core/wait.ts';
import { decideNext, type Policy } from '../../execution/decide.ts';
import type { Outcome } from '../../execution/job.ts';
import {
  type Blocked,
  type Cursor,
  type CursorSource,
  failed,
  waitingFor,
  withLeaseReleased,
  withStreamBlocked,
} from '../cursor.ts';
import { hasExhaustedAttempts } from '../decide.ts';
import type { FifoLayer, Lane } from '../options.ts';
import { isRecordedAsDone, restoreInStreamOfKey } from '../parking/conflicts.ts';
import type { StreamItem } from '../parking/waiting.ts';
import { blocksOnConflict, withRestore } from '../restore/decide-restore.ts';
import { restoreUnderFormerName } from '../restore/epochs.ts';

/** How often the message at the head has failed, and whether its stream is diverted. */
export type HeadState = { readonly attempts: number; readonly blocked: Blocked | null };

/** A sequence number that is done. */
export type SequenceDone = {
  readonly kind: 'passes';
  readonly verdict: Verdict;
  readonly blocked: Blocked | null;
};

/**
 * A sequence number that is not done, so the run stops there. `parks`: the message is parked in the
 * commit that stops the stream.
 */
export type SequenceStopped = {
  readonly kind: 'stops';
  readonly verdict: Verdict;
  readonly change: (cursor: Cursor) => Cursor;
  readonly parks: boolean;
  /** The parked message is retried after this. */
  readonly wait?: Wait;
};

/**
 * Carries out what `decideNext` says about a stream's message that is not done.
 * @param checkLease rejects if another run has taken the stream
 */
export function createFailures(layer: FifoLayer, checkLease: () => Promise<void>) {
  const {
    clock,
    system,
    telemetry,
    deadLetters,
    blocksOnDeadLetter,
    maxAttempts,
    onPoison,
    dedup,
  } = layer;
  const { log, count } = telemetry;
  const backOff = layer.retry?.attempts ? layer.retry : undefined;
  const keyAttempts = dedup.rules.options?.maxAttempts ?? 0;

  const policyOf = (
    { delivery, message, position }: StreamItem,
    { kind, verdict }: Outcome,
    attempt: number,
    isRestore: boolean,
  ): Policy => {
    // A parked message no longer depends on its subscription.
    const isExpiring =
      kind === 'failed' && delivery && !backOff && !waitOf(verdict) && layer.isExpiring?.(message);
    const attempts = isExpiring ? attempt : maxAttempts;
    if (kind === 'failed' && !hasExhaustedAttempts(attempt, attempts))
      return { attempts: keyAttempts, backOff, onExhausted: 'leaveToRedelivery' };
    const detail = `${kind === 'failed' ? attempt : maxAttempts} runs of number ${position.seq} failed`;
    return {
      attempts,
      backOff,
      detail,
      blocksOnDeadLetter: blocksOnDeadLetter || isRestore,
      onExhausted: onPoison === 'deadLetter' ? onPoison : 'block',
    };
  };

  /**
   * A failed message is parked even if Pub/Sub redelivers it, so that an operator can run it at
   * once. Sweeps must then keep its back-off.
   */
  const parksFailures = layer.wake !== undefined && layer.receives?.hasKnownBackOff === true;

  const stops = (
    verdict: Verdict,
    change: (cursor: Cursor) => Cursor,
    wait = waitOf(verdict),
  ): SequenceStopped =>
    wait
      ? {
          kind: 'stops',
          verdict: ack('parked'),
          change: (cursor) => waitingFor(change(cursor), wait),
          parks: true,
          wait,
        }
      : {
          kind: 'stops',
          verdict,
          change,
          parks: verdict.kind === 'ack' || (parksFailures && change !== withLeaseReleased),
        };

  /**
   * The sequence number is done once its message is published elsewhere.
   * @returns `undefined` if that failed
   */
  const handOver = async (
    { message, position }: StreamItem,
    blocked: Blocked | null,
    what: string,
    publish: () => Promise<unknown>,
  ) => {
    try {
      // Protection: a dead letter is saved before the cursor passes it.
      await publish();
      return { kind: 'passes', verdict: ack('skipped'), blocked } satisfies SequenceDone;
    } catch (error) {
      log.error(
        { ...logIdsOf(message), stream: position.stream, reason: textOf(error) },
        `${what} not published`,
      );
      return undefined;
    }
  };
  const divert = (item: StreamItem, blocked: Blocked | null, { publisher, topic }: Lane) =>
    handOver(item, blocked, 'lane', () =>
      publisher
        .publish(topic, [forwardedInOrder(item.message, keyOrIdOf(item.message))])
        .catch((error: unknown) => {
          if (errorCodeOf(error) !== 'REFUSED') throw error;
          return deadLetters.publish(item.message, {
            kind: 'deadLetter',
            reason: 'refused',
            detail: `${topic}: ${textOf(error)}`,
          });
        }),
    );

  const block = (item: StreamItem, { blocked }: HeadState, failure: Failure | undefined) => {
    const { stream, epoch, seq } = item.position;
    const isRetry = blocked?.reason === 'attempts' && blocked.seq === seq;
    const sinceMs = isRetry ? blocked.sinceMs : clock.nowMs();
    const why = { sinceMs, ...(failure && { failure }) };
    if (isRetry) return stops(ack('parked'), (cursor) => withStreamBlocked(cursor, why));
    count('ptk.fifo.blocked', { reason: 'attempts' });
    const fields = { stream, epoch, seq, ...logIdsOf(item.message), attempts: maxAttempts };
    if (typeof onPoison !== 'object') {
      log.error(fields, 'stream blocked');
      return stops(ack('parked'), (cursor) => withStreamBlocked(cursor, why));
    }
    const { divert: lane } = onPoison;
    log.error({ ...fields, lane: lane.topic }, 'stream diverted');
    return divert(item, { seq, reason: 'attempts', ...why, lane: lane.topic }, lane);
  };

  const blockForRestore = (
    { position: { stream, epoch, seq }, message }: StreamItem,
    restore: CursorSource['restore'],
  ) => {
    count('ptk.fifo.blocked', { reason: 'restore' });
    log.error(
      { stream, epoch, seq, ...logIdsOf(message) },
      "stream blocked: after a restore of the publisher's database, a key recurs with other data; run pubsub-toolkit restored",
    );
    const why = { sinceMs: clock.nowMs(), isRestore: true } as const;
    return stops(ack('parked'), (cursor) => withStreamBlocked(withRestore(cursor, restore), why));
  };

  const afterRun = async (
    item: StreamItem,
    head: HeadState,
    outcome: Outcome,
    cursor: Cursor,
  ): Promise<SequenceDone | SequenceStopped> => {
    const mayBlock =
      outcome.verdict.reason === 'conflict' && (onPoison === 'block' || onPoison === 'retry');
    const restore =
      mayBlock && !cursor.source?.restore
        ? ((await restoreUnderFormerName(layer, item.arrival, item.message)) ??
          (await restoreInStreamOfKey(layer, cursor, item)))
        : undefined;
    // Protection: a key that recurs after a restore blocks its stream.
    const isRestore =
      mayBlock && blocksOnConflict(withRestore(cursor, restore), item.arrival.source);
    const attempt = head.attempts + 1;
    const random = backOff ? system.random() : 0;
    const { kind, verdict } = decideNext(
      outcome,
      attempt,
      policyOf(item, outcome, attempt, isRestore),
      random,
    );
    dedup.executor.report(outcome, kind);
    const failure = failureOfVerdict(verdict);
    // Protection: a requested wait is not an attempt in a stream.
    const change =
      outcome.kind === 'failed' ? (held: Cursor) => failed(held, failure) : withLeaseReleased;
    const parkedMs =
      outcome.kind === 'failed' && layer.parksBackOffs ? layer.backOffMs?.(attempt) : undefined;
    const wait = waitOf(verdict) ?? (parkedMs === undefined ? undefined : waitFor(parkedMs));
    // Protection: a stream stops at a message that waits.
    if (kind !== 'block' && verdict.kind === 'nack') return stops(verdict, change, wait);
    // A run that has taken over decides the outcome, because this run may have been interrupted.
    await checkLease();
    if (isRestore) return blockForRestore(item, restore);
    const bury = () => deadLetters.publish(item.message, verdict as DeadLetter);
    const end = await (kind === 'block'
      ? block(item, head, failure)
      : handOver(item, head.blocked, 'dead letter', bury));
    if (end || outcome.kind === 'rejected') return end ?? stops(nack('failed'), withLeaseReleased);
    // The last attempt counts, so the next turn only repeats the publish.
    return stops(
      nack('failed'),
      change,
      backOff && waitFor(Math.max(backOffAfter(backOff, attempt, random), 1_000)),
    );
  };

  return {
    afterRun,
    /**
     * Called instead of the handler if the stream is diverted, or if the message has no attempt
     * left.
     */
    async inPlaceOfRun(
      item: StreamItem,
      head: HeadState,
      cursor: Cursor,
    ): Promise<SequenceDone | SequenceStopped> {
      const { blocked } = head;
      if (blocked?.lane === undefined) {
        // Its process may have crashed after the handler, or an operator may have retried its
        // stored dead letter.
        if (await isRecordedAsDone(layer, cursor, item))
          return { kind: 'passes', verdict: ack('duplicate'), blocked };
        const verdict = verdictOfFailure(cursor.tried?.failure);
        return afterRun(item, head, { kind: 'exhausted', verdict }, cursor);
      }
      if (typeof onPoison === 'object')
        return (
          (await divert(item, blocked, onPoison.divert)) ?? stops(nack('failed'), withLeaseReleased)
        );
      log.error(
        { stream: item.position.stream, lane: blocked.lane },
        'stream goes to a lane that this process does not have',
      );
      return stops(nack('blocked'), withLeaseReleased);
    },
  };
}
