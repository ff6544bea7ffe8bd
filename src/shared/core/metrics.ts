export type Metric = {
  readonly kind: 'counter' | 'histogram' | 'gauge';
  readonly unit?: string;
  readonly about: string;
  /** The upper bounds of a histogram's buckets. */
  readonly bounds?: readonly number[];
};

/**
 * Upper bounds of the buckets of `ptk.delay.lateness`: a message belongs to the first bound that is
 * not below its lateness.
 */
export const latenessBoundsMs: readonly number[] = [
  1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 30_000, 60_000, 120_000,
  300_000, 600_000, 1_800_000, 3_600_000, 7_200_000, 21_600_000, 43_200_000, 86_400_000,
];

/** From a fast handler to one that runs for the longest lease extension. */
const handlerBoundsMs: readonly number[] = [
  1, 2, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000, 120_000, 300_000,
  600_000, 1_800_000, 3_600_000,
];

/** From a prompt delivery to the end of a subscription's default retention. */
const latencyBoundsMs: readonly number[] = [
  10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000, 300_000, 900_000,
  3_600_000, 21_600_000, 86_400_000, 604_800_000,
];

const counter = <About extends string>(about: About) => ({ kind: 'counter', about }) as const;
const gauge = <About extends string>(about: About) => ({ kind: 'gauge', about }) as const;
const secondsGauge = <About extends string>(about: About) =>
  ({ kind: 'gauge', unit: 's', about }) as const;

/** Every metric of the toolkit; attributes hold names and reasons, never a key or a payload. */
export const metrics = {
  'ptk.dedup.handled': counter('Finished attempts, by `outcome`: processed, failed'),
  'ptk.dedup.duplicates': counter(
    'Duplicates, by `kind`: redelivery (by Pub/Sub), publisher_retry, hop (through a delay or dead letter), zombie (an attempt that outlived its lease)',
  ),
  'ptk.dedup.in_progress': counter('Deliveries that arrived while another attempt held their key'),
  'ptk.dedup.conflicts': counter('Messages that reused a completed key with different content'),
  'ptk.dedup.lease_lost': counter('Attempts whose key was taken over by another attempt'),
  'ptk.dedup.given_up': counter(
    'Handlers of a deployed function or of the low-level API that exceeded their maximum run time',
  ),
  'ptk.dedup.record_lost': counter('Records that the store lost while their handler was running'),
  'ptk.dedup.abandoned': counter(
    'Crashed attempts with external effects, by `decision`: done, run_again, escalated',
  ),
  'ptk.dedup.unguarded': counter(
    'Messages handled without deduplication, because the store was down (`open`) or the key was missing',
  ),
  'ptk.dedup.shadowed': counter('Messages that ran only because of shadow mode, by `reason`'),
  'ptk.dedup.results_dropped': counter('Results that were not stored, by `reason`: size, form'),
  'ptk.fifo.parked': counter(
    'Messages parked until their turn, by `reason`: early, busy, blocked, epoch, restore',
  ),
  'ptk.fifo.not_parked': counter('Messages that were nacked because they were too large to park'),
  'ptk.fifo.blocked': counter(
    'Streams that became blocked, by `reason`: attempts (exhausted), epoch (a newer epoch arrived), restore (a key recurs after a restore of the publisher)',
  ),
  'ptk.fifo.lease_lost': counter(
    'Messages whose stream was taken over while their handler was running',
  ),
  'ptk.fifo.gaps': counter('Times a sweep found a stream waiting for a missing sequence number'),
  'ptk.retries.stored': counter(
    'Deliveries stored for a later attempt and acked, by `reason`: failed, retry, queued (behind their ordering key)',
  ),
  'ptk.fifo.stuck': counter(
    'Times a sweep found a stream whose next message has been retrying for too long',
  ),
  'ptk.fifo.skipped': counter(
    'Gaps that a sweep skipped because their sequence numbers had no outbox entry',
  ),
  'ptk.dead_letters': counter(
    'Messages that became dead letters, by `reason`; `consumer` is empty for the release service',
  ),
  'ptk.delay.lateness': {
    kind: 'histogram',
    unit: 'ms',
    about: "Time from the due time until the message was published, by the release service's clock",
    // An SDK's default buckets end at 10 s.
    bounds: latenessBoundsMs,
  },
  'ptk.delay.forged': counter(
    'Requests to the release service that did not come from a configured queue, by `reason`: header, queue, token',
  ),
  'ptk.pull.extension_ended': counter(
    'Deliveries whose ack deadline could no longer be extended, by `why`: refused, time (only with `startPull`)',
  ),
  'ptk.pull.ack_failed': counter('Acks that an exactly-once subscription rejected'),
  'ptk.store.duration': {
    kind: 'histogram',
    unit: 'ms',
    about: 'Duration of record store calls, by `call` and `outcome`',
  },
  'ptk.handler.duration': {
    kind: 'histogram',
    unit: 'ms',
    about:
      'Duration of handler calls with their middleware, by `subscription` and `outcome`: done, failed, deferred, rejected. A batch is one call',
    bounds: handlerBoundsMs,
  },
  'ptk.message.latency': {
    kind: 'histogram',
    unit: 'ms',
    about:
      "Time from Pub/Sub's publish time until the message was handled successfully, retries and waits included, by `subscription`",
    bounds: latencyBoundsMs,
  },
  // Exporters differ in whether they append a unit, unless the name already ends with it.
  'ptk.subscription.blocked': gauge(
    'Blocked streams, without those that continue in a new epoch by themselves',
  ),
  'ptk.subscription.parked': gauge('Messages of streams that wait in the database for their turn'),
  'ptk.subscription.retrying': gauge(
    'Messages that wait for another attempt, including stored retries and those queued behind an ordering key',
  ),
  'ptk.subscription.dead_letters': gauge(
    'Stored dead letters; `subscription` is empty for those of delays, the outbox and removed subscriptions',
  ),
  'ptk.subscription.oldest_wait_seconds': secondsGauge(
    'How long the oldest parked, retrying or long-running message, or blocked stream, has waited. A planned wait counts from its due time',
  ),
  'ptk.subscription.idle_seconds': secondsGauge(
    'Time since a message was last handled; absent before the first',
  ),
  'ptk.subscription.paused': gauge('1 while the subscription is paused, otherwise 0'),
  'ptk.subscription.paused_seconds': secondsGauge(
    'Time since the subscription was paused for all workers, otherwise 0',
  ),
  'ptk.outbox.pending': gauge('Outbox entries that are not published yet'),
  'ptk.outbox.oldest_age_seconds': secondsGauge('Age of the oldest unpublished outbox entry, or 0'),
  'ptk.delay.overdue_seconds': secondsGauge(
    'How long the earliest unpublished delayed message is past its due time, or 0',
  ),
  'ptk.delay.pending': gauge('Delayed messages that are not published yet'),
} as const satisfies Readonly<Record<string, Metric>>;

export type MetricName = keyof typeof metrics;
