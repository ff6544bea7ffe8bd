import { ack, type DeadLetter, failedDeadLetter, failureBehind, nack, type Verdict, waitOf } from '../core/delivery.ts';
import { errorCodeOf, type Failure, textOf } from '../core/errors.ts';
import { keyOrIdOf, traceIdOf } from '../core/message.ts';
import { forwarded } from '../core/onward.ts';
import { withBackOff } from '../core/retry-policy.ts';
import type { Wait } from '../core/wait.ts';
import { type Blocked, type Cursor, failed, failedUncounted, released, stopped, waitingFor } from './cursor.ts';
import { isUsedUp } from './decide.ts';
import type { FifoLayer, Lane } from './options.ts';
import type { Item } from './waiting.ts';

/** How often the message at the head has failed, and whether its stream is diverted. */
export type HeadState = { readonly attempts: number; readonly blocked: Blocked | null };

/** A sequence number that is done. */
export type Passes = { readonly kind: 'passes'; readonly verdict: Verdict; readonly blocked: Blocked | null };

/** A sequence number that is not done, so the run stops there. `parks`: the message is parked in the commit that stops the stream. */
export type Stops = {
  readonly kind: 'stops';
  readonly verdict: Verdict;
  readonly change: (cursor: Cursor) => Cursor;
  readonly parks: boolean;
  /** The parked message is retried after this. */
  readonly wait?: Wait;
};

/** Decides what happens to a message that failed or must not run again. Only failures use up attempts; waits do not. */
export function createFailures(layer: FifoLayer) {
  const { clock, telemetry, deadLetters, blocksOnDeadLetter, isExpiring, maxAttempts, onPoison } = layer;
  const { log, count } = telemetry;
  const policy = layer.retry?.attempts ? layer.retry : undefined;

  const stops = (verdict: Verdict, change: (cursor: Cursor) => Cursor, parks = false): Stops => ({ kind: 'stops', verdict, change, parks });

  const waits = (wait: Wait, change: (cursor: Cursor) => Cursor): Stops => ({
    ...stops(ack('parked'), (cursor) => waitingFor(change(cursor), wait), true),
    wait,
  });

  /** The sequence number is done once its message is published elsewhere. */
  const handOver = async (
    { message, place }: Item,
    { blocked }: Pick<HeadState, 'blocked'>,
    what: string,
    publish: () => Promise<unknown>,
  ) => {
    try {
      // Protection: a dead letter is saved before the cursor passes it.
      await publish();
      return { kind: 'passes', verdict: ack('skipped'), blocked } satisfies Passes;
    } catch (error) {
      const about = { messageId: message.messageId, traceId: traceIdOf(message), stream: place.stream };
      log.error({ ...about, reason: textOf(error) }, `${what} not published`);
      return stops(nack('failed'), released);
    }
  };
  const bury = (item: Item, head: HeadState, letter: DeadLetter) =>
    handOver(item, head, 'dead letter', () => deadLetters.publish(item.message, letter));
  const toLane = (item: Item, head: Pick<HeadState, 'blocked'>, { publisher, topic }: Lane) =>
    handOver(item, head, 'lane', () =>
      publisher.publish(topic, [forwarded(item.message, keyOrIdOf(item.message))]).catch((error: unknown) => {
        if (errorCodeOf(error) !== 'REFUSED') throw error;
        return deadLetters.publish(item.message, { kind: 'deadLetter', reason: 'refused', detail: `${topic}: ${textOf(error)}` });
      }),
    );

  const usedUp = (item: Item, head: HeadState, failure?: Failure): Promise<Passes | Stops> | Stops => {
    const { stream, epoch, seq } = item.place;
    if (onPoison === 'deadLetter')
      return bury(
        item,
        head,
        failedDeadLetter('attempts', `${failure ? head.attempts + 1 : maxAttempts} runs of number ${seq} failed`, failure),
      );
    const why = { sinceMs: clock.nowMs(), ...(failure && { failure }) };
    count('ptk.fifo.blocked', { reason: 'attempts' });
    const fields = { stream, epoch, seq, messageId: item.message.messageId, traceId: traceIdOf(item.message), attempts: maxAttempts };
    if (onPoison === 'block') {
      log.error(fields, 'stream blocked');
      return stops(ack('parked'), (cursor) => stopped(cursor, why), true);
    }
    const { divert: lane } = onPoison;
    log.error({ ...fields, lane: lane.topic }, 'stream diverted');
    return toLane(item, { blocked: { seq, reason: 'attempts', ...why, lane: lane.topic } }, lane);
  };

  const retryWaitOf = (verdict: Verdict, { attempts }: HeadState): Wait | undefined =>
    waitOf(withBackOff(policy, verdict, attempts + 1, policy ? layer.system.random() : 0));

  /**
   * If the dead letter or diversion fails, the last attempt is repeated after its back-off. Repeating only the publish would bypass deduplication,
   * although an operator may have retried the stored dead letter by then.
   */
  const lastAttemptFailed = async (item: Item, head: HeadState, verdict: Verdict): Promise<Passes | Stops> => {
    const end = await usedUp(item, head, failureBehind(verdict));
    const wait = end.verdict.kind === 'nack' && retryWaitOf(verdict, head);
    return wait ? waits(wait, (cursor) => failedUncounted(cursor, failureBehind(verdict))) : end;
  };

  return {
    /** Called instead of the handler if the stream is diverted, or if every allowed attempt crashed its process. */
    inPlaceOfRun(item: Item, head: HeadState): Promise<Passes | Stops> | Stops {
      const lane = head.blocked?.lane;
      if (lane === undefined) return usedUp(item, head);
      if (typeof onPoison === 'object') return toLane(item, head, onPoison.divert);
      log.error({ stream: item.place.stream, lane }, 'stream goes to a lane that this process does not have');
      return stops(nack('blocked'), released);
    },
    /** @param verdict the handler's verdict, other than an ack */
    afterRun(item: Item, head: HeadState, verdict: Exclude<Verdict, { kind: 'ack' }>): Promise<Passes | Stops> | Stops {
      if (verdict.kind === 'deadLetter') return blocksOnDeadLetter ? usedUp(item, head) : bury(item, head, verdict);
      // Protection: a stream stops at a message that waits.
      // Protection: a requested wait is not an attempt in a stream.
      if (verdict.reason !== 'failed') return verdict.wait ? waits(verdict.wait, released) : stops(verdict, released);
      if (isUsedUp(head.attempts + 1, maxAttempts)) return lastAttemptFailed(item, head, verdict);
      const wait = retryWaitOf(verdict, head);
      const counted = (cursor: Cursor) => failed(cursor, failureBehind(verdict));
      if (wait) return waits(wait, counted);
      // A parked message no longer depends on its subscription.
      return item.delivery && isExpiring?.(item.message) ? usedUp(item, head, failureBehind(verdict)) : stops(verdict, counted);
    },
  };
}
