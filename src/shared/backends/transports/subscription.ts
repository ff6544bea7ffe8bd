import { exponentialBackOff } from '../../core/back-off.ts';
import type { SubscriptionMetadata } from '../../core/pubsub-client.ts';

/** The subscription settings that affect redelivery. */
export type SubscriptionFacts = {
  /** The configured ack deadline. For push, it is also the request timeout. */
  readonly ackDeadlineSeconds: number;
  /** How long a message that was not acked is kept. */
  readonly retentionSeconds: number;
  /**
   * The topic's retention, which limits how far back a seek can replay messages, including acked
   * ones.
   */
  readonly topicRetentionSeconds: number | undefined;
  readonly retainAcked: boolean;
  /** From 5 to 100; `undefined` without a dead-letter policy. */
  readonly maxDeliveryAttempts: number | undefined;
  readonly retryPolicy:
    | { readonly minimumSeconds: number; readonly maximumSeconds: number }
    | undefined;
  readonly exactlyOnce: boolean;
  readonly ordering: boolean;
  readonly isPush: boolean;
};

/** `refuse`: the consumer must not start. */
export type Finding = { readonly level: 'refuse' | 'warn'; readonly text: string };

/** The change that ends a mismatch. `leaseMs` and `ttlSeconds` are settings of the consumer. */
export type SubscriptionFix =
  | { readonly change: 'leaseMs' | 'ttlSeconds'; readonly atLeast: number }
  | { readonly change: 'addBackOff' | 'addAttempts' | 'removeDeadLetterPolicy' | 'removeOrdering' };

type Mismatch = Finding & { readonly fix: SubscriptionFix };

function createFindings() {
  const findings: Mismatch[] = [];
  const add = (level: Finding['level']) => (text: string, fix: SubscriptionFix) =>
    void findings.push({ level, text, fix });
  return { findings, refuse: add('refuse'), warn: add('warn') };
}

/**
 * The minimum ack deadlines that the Node client requests on a stream (`docs/internals/facts.md`
 * A.4).
 */
const streamSeconds = { plain: 10, exactlyOnce: 60 } as const;
/** The longest time that a dead-letter subscription can retain a message: 31 days. */
const longestRetentionSeconds = 2_678_400;

/**
 * Checks the dedup lease and TTL against a subscription's settings. The TTL must be at least the
 * message retention, and the lease at least the effective ack deadline.
 *
 * `checkSubscription(await subscriptionOf(pubsub.subscription('orders')), { leaseMs: 60_000, ttlSeconds: 691_200 })`
 */
export function checkSubscription(
  facts: SubscriptionFacts,
  { leaseMs, ttlSeconds }: { readonly leaseMs: number; readonly ttlSeconds: number },
): Finding[] {
  const mismatches = [...checkKeys(facts, { leaseMs, ttlSeconds }), ...checkBackOff(facts)];
  return mismatches.map(({ level, text }) => ({ level, text }));
}

/** The part of `checkSubscription` that applies only to a consumer with dedup keys. */
export function checkKeys(
  facts: SubscriptionFacts,
  { leaseMs, ttlSeconds }: { readonly leaseMs: number; readonly ttlSeconds: number },
): Mismatch[] {
  const { retentionSeconds, topicRetentionSeconds = 0, maxDeliveryAttempts, retryPolicy } = facts;
  const streamed = facts.isPush ? 0 : streamSeconds[facts.exactlyOnce ? 'exactlyOnce' : 'plain'];
  const deadlineMs = Math.max(facts.ackDeadlineSeconds, streamed) * 1_000;
  const deadLetterSeconds = retentionSeconds + longestRetentionSeconds;
  const { findings, refuse, warn } = createFindings();
  const checkTtl = (report: typeof warn, atLeast: number, why: string) => {
    if (ttlSeconds < atLeast)
      report(`ttlSeconds is ${ttlSeconds}; ${why}`, { change: 'ttlSeconds', atLeast });
  };
  if (leaseMs < deadlineMs)
    refuse(`leaseMs is ${leaseMs}; it must be at least ${deadlineMs}, the ack deadline in force`, {
      change: 'leaseMs',
      atLeast: deadlineMs,
    });
  checkTtl(
    refuse,
    retentionSeconds,
    `it must be at least ${retentionSeconds}, the message retention of the subscription`,
  );
  if (facts.retainAcked)
    checkTtl(
      warn,
      retentionSeconds,
      `the subscription retains acked messages for ${retentionSeconds} s, and a seek may deliver them again after that`,
    );
  checkTtl(
    warn,
    topicRetentionSeconds,
    `the topic retains messages for ${topicRetentionSeconds} s, and a seek may deliver them again after that`,
  );
  if (maxDeliveryAttempts !== undefined) {
    checkTtl(
      warn,
      deadLetterSeconds,
      `a dead letter may be published again up to ${deadLetterSeconds} s after its message`,
    );
    const letterMs = attemptsMs(maxDeliveryAttempts, retryPolicy);
    const lease = 'while the lease of a crashed run still blocks it';
    if (letterMs < leaseMs)
      warn(
        `leaseMs is ${leaseMs}; the dead-letter policy may take a message after ${letterMs} ms, ${lease}`,
        { change: 'addAttempts' },
      );
  }
  return findings;
}

/** The part of `checkSubscription` that applies to every consumer. */
export function checkBackOff({ retryPolicy }: SubscriptionFacts): Mismatch[] {
  const { findings, warn } = createFindings();
  if (!retryPolicy)
    warn(
      'retryPolicy is not set; a nacked message is redelivered immediately (minimumBackoff of 1 s or more is advised)',
      { change: 'addBackOff' },
    );
  return findings;
}

/**
 * The time from first to last delivery if each is nacked immediately and the back-off doubles
 * (`docs/internals/facts.md` A.5).
 */
function attemptsMs(attempts: number, retryPolicy: SubscriptionFacts['retryPolicy']): number {
  const { minimumSeconds = 0, maximumSeconds = 0 } = retryPolicy ?? {};
  let seconds = 0;
  for (let wait = 0; wait < attempts - 1; wait++)
    seconds += exponentialBackOff(wait, minimumSeconds, maximumSeconds);
  return seconds * 1_000;
}

export type FifoSubscriptionRules = { readonly early: 'park' | 'nack'; readonly leaseMs: number };

/**
 * Checks a subscription for a fifo consumer. Failed messages need a back-off, the settings must
 * support the `early` mode (protocol 4.9), and the dead-letter policy must not remove a stream's
 * next message before its lease expires, which would leave a gap (protocol 4.7).
 */
export function checkFifoSubscription(
  facts: SubscriptionFacts,
  rules: FifoSubscriptionRules,
): Mismatch[] {
  const { findings, refuse, warn } = createFindings();
  if (facts.ordering && rules.early === 'nack')
    refuse(
      'message ordering is on; a nacked early message blocks its predecessor forever, so early must be park',
      { change: 'removeOrdering' },
    );
  if (!facts.retryPolicy)
    warn(
      'retryPolicy is not set; a failed message is redelivered immediately and can use up its attempts during a short outage',
      { change: 'addBackOff' },
    );
  return [...findings, ...checkStreamAttempts(facts, rules)];
}

/**
 * The part of `checkFifoSubscription` that concerns the dead-letter policy. It is enough for
 * streams that park early messages and back off by themselves.
 */
export function checkStreamAttempts(
  { maxDeliveryAttempts, retryPolicy }: SubscriptionFacts,
  { early, leaseMs }: FifoSubscriptionRules,
): Mismatch[] {
  const { findings, refuse, warn } = createFindings();
  if (maxDeliveryAttempts !== undefined) {
    const attempts = `a dead-letter policy after ${maxDeliveryAttempts} attempts`;
    if (early === 'nack' && maxDeliveryAttempts < 100)
      refuse(
        `${attempts} would dead-letter nacked early messages; allow 100 attempts, or set early to park`,
        { change: 'removeDeadLetterPolicy' },
      );
    const leastMs = maxDeliveryAttempts * (retryPolicy?.minimumSeconds ?? 0) * 1_000;
    if (leastMs <= leaseMs)
      warn(
        `${attempts} may take the head of a stream within ${leastMs} ms, while a lease of ${leaseMs} ms runs out; remove the policy`,
        { change: 'removeDeadLetterPolicy' },
      );
  }
  return findings;
}

/** Pub/Sub's defaults (`docs/internals/facts.md` A.3, A.5). */
const unset = {
  ackDeadlineSeconds: 10,
  retentionSeconds: 604_800,
  maxDeliveryAttempts: 5,
  minimumSeconds: 10,
  maximumSeconds: 600,
};

/** Converts subscription metadata, filling in Pub/Sub's defaults. */
export function factsOf(read: SubscriptionMetadata): SubscriptionFacts {
  const { deadLetterPolicy, retryPolicy } = read;
  return {
    ackDeadlineSeconds: read.ackDeadlineSeconds || unset.ackDeadlineSeconds,
    retentionSeconds: secondsOf(read.messageRetentionDuration) ?? unset.retentionSeconds,
    topicRetentionSeconds: secondsOf(read.topicMessageRetentionDuration),
    retainAcked: read.retainAckedMessages ?? false,
    maxDeliveryAttempts: deadLetterPolicy
      ? deadLetterPolicy.maxDeliveryAttempts || unset.maxDeliveryAttempts
      : undefined,
    retryPolicy: retryPolicy
      ? {
          minimumSeconds: secondsOf(retryPolicy.minimumBackoff) ?? unset.minimumSeconds,
          maximumSeconds: secondsOf(retryPolicy.maximumBackoff) ?? unset.maximumSeconds,
        }
      : undefined,
    exactlyOnce: read.enableExactlyOnceDelivery ?? false,
    ordering: read.enableMessageOrdering ?? false,
    isPush: Boolean(read.pushConfig?.pushEndpoint),
  };
}

/** The client's types allow more duration formats than it actually returns. */
function secondsOf(duration: unknown): number | undefined {
  if (typeof duration !== 'object' || duration === null) return undefined;
  const { seconds, nanos } = duration as { readonly seconds?: unknown; readonly nanos?: unknown };
  return Number(seconds ?? 0) + Number(nanos ?? 0) / 1e9;
}
