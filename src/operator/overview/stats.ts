import type { GaugeValue, MetricAttributes } from '../../shared/core/ports.ts';

/**
 * What waits for one subscription in the database. Messages that Pub/Sub has not delivered yet are
 * not included. Counts stop at 1,000,000, and a count that cannot be read is `NaN`. Subscriptions
 * that share a consumer show the same `blocked`, `parked` and `retrying`.
 */
export type SubscriptionStats = {
  /** The short name; the consumer's name if no running service has registered it. */
  readonly name: string;
  /** Whether it is paused for all workers, or by a worker's own `pause()`. */
  readonly paused: boolean;
  /** The number of blocked streams, without those that continue in a new epoch by themselves. */
  readonly blocked: number;
  /** The number of stream messages that wait for their turn. */
  readonly parked: number;
  /**
   * The number of messages that wait for another attempt, stored retries included. With keys in
   * Redis or a custom store only stored retries can be counted, and it is `NaN` without any.
   */
  readonly retrying: number;
  /** The number of stored dead letters; `NaN` if the subscription keeps them only on a topic. */
  readonly deadLetters: number;
  /**
   * How long the oldest parked, retrying or long-running message, or blocked stream, has waited; 0
   * if there is none. A wait for a delayed message or for `retry({ delayMs })` counts from its due
   * time. In a large backlog an older message may exist.
   */
  readonly oldestWaitMs: number;
  /**
   * When a message was last handled; `null` if that is not known. The work of other processes shows
   * up to five minutes late.
   */
  readonly lastHandledAt: Date | null;
};

/** The result of `stats`. */
export type Stats = {
  /** All subscriptions that use the database, by name. */
  readonly subscriptions: readonly SubscriptionStats[];
  /** The number of outbox entries that are not published yet. */
  readonly outbox: number;
  /** The number of delayed messages that are not published yet. */
  readonly delayed: number;
};

/** `Stats`, with what only the gauges show. */
export type FullStats = Omit<Stats, 'subscriptions'> & {
  readonly subscriptions: readonly (SubscriptionStats & {
    readonly consumer: string;
    /** 0 unless it is paused for all workers. */
    readonly pausedMs: number;
  })[];
  readonly outboxAgeMs: number;
  /** How long the earliest unpublished delayed message is past its due time. */
  readonly delayOverdueMs: number;
  /** Stored dead letters that belong to none of the subscriptions. */
  readonly otherDeadLetters: number;
  readonly lacksIndex: boolean;
  /** The store's `location`. */
  readonly location: string;
  /** Set where `location` does not name the database. */
  readonly databaseName?: string | undefined;
  readonly nowMs: number;
};

export const publicStatsOf = ({ subscriptions, outbox, delayed }: FullStats): Stats => ({
  subscriptions: subscriptions.map(({ consumer: _, pausedMs: __, ...one }) => one),
  outbox,
  delayed,
});

/** An unknown value has no gauge. */
export function gaugesOf(stats: FullStats): GaugeValue[] {
  const ofDatabase = {
    database: stats.location.replace(/\/$/, ''),
    ...(stats.databaseName && { database_name: stats.databaseName }),
  };
  const gauges = (
    attributes: MetricAttributes,
    values: Partial<Record<GaugeValue['name'], number>>,
  ) =>
    Object.entries(values)
      .filter(([, value]) => !Number.isNaN(value))
      .map(
        ([name, value]) =>
          ({ name, attributes: { ...ofDatabase, ...attributes }, value }) as GaugeValue,
      );
  return [
    ...gauges(
      {},
      {
        'ptk.outbox.pending': stats.outbox,
        'ptk.outbox.oldest_age_seconds': stats.outboxAgeMs / 1_000,
        'ptk.delay.pending': stats.delayed,
        'ptk.delay.overdue_seconds': stats.delayOverdueMs / 1_000,
      },
    ),
    ...stats.subscriptions.flatMap((one) =>
      gauges(
        { subscription: one.name, consumer: one.consumer },
        {
          'ptk.subscription.blocked': one.blocked,
          'ptk.subscription.parked': one.parked,
          'ptk.subscription.retrying': one.retrying,
          'ptk.subscription.dead_letters': one.deadLetters,
          'ptk.subscription.oldest_wait_seconds': one.oldestWaitMs / 1_000,
          'ptk.subscription.idle_seconds':
            Math.max(stats.nowMs - (one.lastHandledAt?.getTime() ?? Number.NaN), 0) / 1_000,
          'ptk.subscription.paused': Number(one.paused),
          'ptk.subscription.paused_seconds': one.pausedMs / 1_000,
        },
      ),
    ),
    ...gauges(
      { subscription: '', consumer: '' },
      { 'ptk.subscription.dead_letters': stats.otherDeadLetters },
    ),
  ];
}
