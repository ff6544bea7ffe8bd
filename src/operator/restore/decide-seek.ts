import type { RegistrationHistory } from '../../shared/backends/store/services.ts';
import type { SubscriptionFacts } from '../../shared/backends/transports/subscription.ts';
import { seekMarginMs } from '../../shared/fifo/replay/decide.ts';
import { silentAfterMs } from '../../shared/registry/decide.ts';

/** What a restored database knows about the consumer of a subscription. */
export type ConsumerEvidence = {
  readonly lastSeenAtMs: number;
  readonly history: RegistrationHistory | undefined;
  /** When the consumer first used the subscription with this database, if that is known. */
  readonly firstUseMs: number | undefined;
};

export type SeekFacts = {
  readonly retention: Pick<
    SubscriptionFacts,
    'retainAcked' | 'retentionSeconds' | 'topicRetentionSeconds'
  >;
  readonly consumer: ConsumerEvidence;
  /** The publish time of the oldest unacked message. */
  readonly backlogMs: number;
  readonly nowMs: number;
};

/** The messages that a seek does not bring back. */
export type Uncovered = {
  readonly beforeMs: number;
  readonly limit: 'retention' | 'dedup' | 'firstUse';
  /** Set if the database last saw the consumer even earlier, so that messages may be lost. */
  readonly lastSeenAtMs?: number;
};

export type SeekPlan =
  | {
      readonly toMs: number;
      readonly uncovered?: Uncovered;
      /** Set if the given time is long after this last sign of life, and so may follow the backup. */
      readonly silentSinceMs?: number;
    }
  | { readonly reason: string };

/** Dedup records must last until the restarted service receives their messages. */
const usableShareOfTtl = 0.9;

const giveTime = 'pass --seek TIME, with a time just before the backup';

/**
 * The earliest time that both Pub/Sub and the dedup records cover. A seek before `safeMs` may run
 * messages twice. Streams add no limit, because a cursor outlives the retention of its messages.
 */
function coverageOf({ retention, consumer: { history, firstUseMs }, nowMs }: SeekFacts) {
  const { retainAcked, retentionSeconds, topicRetentionSeconds = 0 } = retention;
  const keptMs = Math.max(retainAcked ? retentionSeconds : 0, topicRetentionSeconds) * 1_000;
  // A stored registration may lack the TTL. Its worker would not have started with a shorter one.
  const ttlMs = history?.dedupTtlMs ?? retentionSeconds * 1_000;
  if (ttlMs === 0) return 'the consumer does not deduplicate';
  if (firstUseMs === undefined) return 'the database does not show when its dedup records begin';
  const { raisedMs = 0, earlierTtlMs = 0 } = history ?? {};
  const recordsFromMs = (share: number) => {
    const oldestMs = (lifeMs: number) => (lifeMs < keptMs ? Math.ceil(nowMs - lifeMs * share) : 0);
    return Math.max(oldestMs(ttlMs), Math.min(raisedMs, oldestMs(earlierTtlMs)));
  };
  const limits = [
    { limit: 'retention', fromMs: nowMs - keptMs },
    { limit: 'dedup', fromMs: recordsFromMs(usableShareOfTtl) },
    { limit: 'firstUse', fromMs: firstUseMs },
  ] as const;
  return {
    ...limits.reduce((latest, one) => (one.fromMs > latest.fromMs ? one : latest)),
    safeMs: Math.max(firstUseMs, recordsFromMs(1)),
  };
}

/** The consumer's last sign of life, if the database saw nothing of the consumer at this time. */
function silentSinceMs({ lastSeenAtMs, history }: ConsumerEvidence, atMs: number) {
  if (atMs > lastSeenAtMs) return lastSeenAtMs;
  // Workers that already run on the restored database have renewed the registration.
  return history && atMs > history.silentFromMs && atMs <= history.silentUntilMs
    ? history.silentFromMs
    : undefined;
}

/** Where to seek a subscription after a restore. A seek acks every earlier message. */
export function decideSeek(facts: SeekFacts, givenMs: number | undefined): SeekPlan {
  const { consumer, backlogMs } = facts;
  const coverage = coverageOf(facts);
  const beforeBacklogMs = backlogMs - seekMarginMs;
  if (givenMs !== undefined) {
    // A silence may be a stopped service, or the time after the backup. Its start suits both.
    const seenMs = silentSinceMs(consumer, givenMs);
    const earlierMs =
      seenMs === undefined || typeof coverage === 'string'
        ? givenMs
        : Math.max(seenMs - seekMarginMs, coverage.fromMs);
    const isDoubtful = seenMs !== undefined && givenMs > seenMs + silentAfterMs;
    return {
      toMs: Math.min(givenMs, earlierMs, beforeBacklogMs),
      ...(isDoubtful && { silentSinceMs: seenMs }),
    };
  }
  if (typeof coverage === 'string')
    return { reason: `${coverage}, so messages could run twice; ${giveTime}` };
  const { fromMs, safeMs, limit } = coverage;
  if (backlogMs < safeMs)
    return {
      reason: `an unacked message is older than the dedup records, so a seek would drop that message or could run others twice; repeat the command once the service has handled its backlog, or ${giveTime}`,
    };
  const toMs = Math.max(safeMs, Math.min(fromMs, beforeBacklogMs));
  const beforeMs = limit === 'retention' ? fromMs : toMs;
  const lastSeenAtMs = limit === 'firstUse' ? undefined : silentSinceMs(consumer, beforeMs);
  return {
    toMs,
    uncovered: { beforeMs, limit, ...(lastSeenAtMs !== undefined && { lastSeenAtMs }) },
  };
}
