import type { DeadLetter } from '../core/dead-letter.ts';
import {
  type DeliveryContext,
  deadLetterWith,
  failureOfVerdict,
  nackWithWait,
  type Verdict,
  waitOf,
} from '../core/delivery.ts';
import type { Message } from '../core/message.ts';
import { backOffAfter, type RetryPolicy } from '../core/retry-policy.ts';
import { waitFor } from '../core/wait.ts';
import type { Outcome } from './job.ts';
import type { RetryPlan } from './retry-plan.ts';

// Whether a message gets another attempt, and when. `decide-action.ts` decides where it waits.

/** The part of a retry plan that applies to one attempt. */
export type Policy = {
  /** 0 means no limit. */
  readonly attempts: number;
  /** Without a back-off, the transport decides when the next attempt runs. */
  readonly backOff?: RetryPolicy | undefined;
  /**
   * With the last two, the message is nacked. Pub/Sub's dead-letter policy, or the next delivery,
   * then makes the dead letter.
   */
  readonly onExhausted: 'deadLetter' | 'block' | 'leaveToBroker' | 'leaveToRedelivery';
  /** The detail of the dead letter after the last attempt. */
  readonly detail?: string;
  /** Treats a rejected message like a message without attempts left. */
  readonly blocksOnDeadLetter?: boolean | undefined;
};

/**
 * Whether a message has exhausted its attempts through failures or crashes. A `maxAttempts` of 0
 * means no limit.
 */
export const hasExhaustedAttempts = (attempts: number, maxAttempts: number): boolean =>
  maxAttempts > 0 && attempts >= maxAttempts;

const lastAttempt = (detail: string): Policy => ({
  attempts: 1,
  onExhausted: 'deadLetter',
  detail,
});

export const deadLetterRetryPolicy = lastAttempt('its retry failed');

export const nearExpiryDetail = (reason: string): string =>
  `it was not handled (${reason}), and the retention of its subscription is about to end`;

type Delivery = Pick<DeliveryContext, 'deliverySource' | 'deliveryOrdering'>;

export const isInStrictOrder = (plan: RetryPlan, context: Delivery): boolean =>
  plan.hasStrictOrderingKeys === true && context.deliveryOrdering === 'key';

/** The back-off and attempt limit that a delivery's dedup record enforces. */
export function keyBackOffOf(plan: RetryPlan, context: Delivery): RetryPolicy | undefined {
  if (context.deliveryOrdering === 'stream') return undefined;
  const isLimited = context.deliverySource === 'storedRetry' && !isInStrictOrder(plan, context);
  return (isLimited && plan.storedBackOff) || plan.backOff;
}

type Attempt = {
  readonly context?: Delivery;
  readonly outcome: Outcome;
  readonly message: Message;
  /** Whether the subscription's retention ends before the next attempt. */
  readonly isExpiring?: boolean | undefined;
  /** Set by the run that holds the message's stream. */
  readonly stream?: Pick<Policy, 'onExhausted' | 'blocksOnDeadLetter'> & {
    readonly seq: number;
    readonly attempt: number;
  };
};

/** The policy for an unsuccessful attempt, in every mode. */
export function policyOf(plan: RetryPlan, ended: Attempt): Policy {
  const { outcome, context = {}, stream, isExpiring } = ended;
  const ofKey = { attempts: plan.keyAttempts, onExhausted: 'leaveToRedelivery' } as const;
  if (stream) {
    const backOff = plan.backOff?.attempts ? plan.backOff : undefined;
    const hasFailed = outcome.kind === 'failed';
    // A message with a delay is parked, and then no longer depends on its subscription.
    const expires = isExpiring && !backOff && !waitOf(outcome.verdict);
    const attempts = expires ? stream.attempt : plan.streamAttempts;
    if (hasFailed && !hasExhaustedAttempts(stream.attempt, attempts)) return { ...ofKey, backOff };
    const detail = `${hasFailed ? stream.attempt : attempts} runs of number ${stream.seq} failed`;
    return { ...stream, attempts, backOff, detail };
  }
  if (context.deliverySource === 'deadLetter') return deadLetterRetryPolicy;
  const isStored = context.deliverySource === 'storedRetry';
  if (isExpiring && plan.followsSubscription)
    return lastAttempt(
      isStored
        ? 'it has failed for as long as its subscription retains messages'
        : nearExpiryDetail('failed'),
    );
  if (
    !isStored &&
    hasExhaustedAttempts(ended.message.deliveryAttempt ?? 0, plan.deliveryAttempts ?? 0)
  )
    return { attempts: 1, onExhausted: 'leaveToBroker' };
  const backOff = keyBackOffOf(plan, context);
  return backOff?.attempts
    ? { attempts: backOff.attempts, backOff, onExhausted: 'deadLetter' }
    : { ...ofKey, backOff };
}

/**
 * Whether the dedup record keeps the retry delay of an attempt. A stream keeps its own delays. If
 * the message cannot be stored, each early redelivery would use up a delivery attempt without a run.
 */
export const recordsDelay = (plan: RetryPlan, { context, outcome, message }: Attempt): boolean =>
  context?.deliveryOrdering !== 'stream' &&
  !(
    outcome.kind === 'failed' &&
    plan.stores === 'nothing' &&
    message.deliveryAttempt !== undefined
  );

/** `kind` is what logs and `onError` announce. With a nack, a later delivery carries it out. */
export type Next = {
  readonly kind: 'ack' | 'retry' | 'deadLetter' | 'block';
  readonly verdict: Verdict;
};

/**
 * Applies the attempt limit and the back-off to an outcome.
 * @param random from 0 to 1, for jitter
 */
export function decideNext(
  { kind, verdict, job, isGivenUp }: Outcome,
  attempt: number,
  policy: Policy,
  random: number,
): Next {
  if (kind === 'done') return { kind: 'ack', verdict };
  if (kind === 'deferred') return { kind: 'retry', verdict };
  const attempts = job || kind === 'failed' ? attempt : attempt - 1;
  if (kind === 'rejected' && !policy.blocksOnDeadLetter)
    return { kind: 'deadLetter', verdict: deadLetterWith(verdict as DeadLetter, { attempts }) };

  const failure = failureOfVerdict(verdict);
  // A longer delay that the handler asked for stays.
  const waitMs =
    policy.backOff &&
    Math.max(backOffAfter(policy.backOff, attempt, random), waitOf(verdict)?.forMs ?? 0);
  const retry = waitMs === undefined ? verdict : nackWithWait(waitFor(waitMs), 'failed', failure);
  // Protection: a message gets all of its attempts.
  const isLast = policy.attempts > 0 && attempt >= policy.attempts;
  if (kind === 'failed' && !isLast)
    return { kind: isGivenUp ? 'deadLetter' : 'retry', verdict: retry };

  if (policy.onExhausted === 'block') return { kind: 'block', verdict };
  if (policy.onExhausted !== 'deadLetter') return { kind: 'deadLetter', verdict: retry };
  const detail = policy.detail ?? `${attempts} attempts failed`;
  return {
    kind: 'deadLetter',
    verdict: deadLetterWith(
      { kind: 'deadLetter', reason: 'attempts', detail },
      { attempts, failure },
    ),
  };
}
