export type Metric = {
  readonly kind: 'counter' | 'histogram';
  readonly unit?: string;
  readonly about: string;
  /** Upper ones of a histogram's buckets. */
  readonly bounds?: readonly number[];
};

/** Upper bounds of the buckets of `ptk.delay.lateness`: a message belongs to the first bound that is not below its lateness. */
export const latenessBoundsMs: readonly number[] = [
  ...[1, 2, 5, 10, 20, 50, 100, 200, 500],
  ...[1_000, 2_000, 5_000, 10_000, 20_000, 30_000],
  ...[60_000, 120_000, 300_000, 600_000, 1_800_000],
  ...[3_600_000, 7_200_000, 21_600_000, 43_200_000, 86_400_000],
];

/** Every metric of the toolkit; attributes hold names and reasons, never a key or a payload. */
export const metrics = {
  'ptk.dedup.handled': { kind: 'counter', about: 'runs that ended, by `outcome`: processed, failed' },
  'ptk.dedup.duplicates': {
    kind: 'counter',
    about: 'by `kind`: redelivery (the broker), publisher_retry, hop (delay, dead letter), zombie (a run that outlived its lease)',
  },
  'ptk.dedup.in_progress': { kind: 'counter', about: 'deliveries that met a run in progress' },
  'ptk.dedup.conflicts': { kind: 'counter', about: 'other content under a finished key' },
  'ptk.dedup.lease_lost': { kind: 'counter', about: 'runs whose key another run took' },
  'ptk.dedup.given_up': { kind: 'counter', about: 'handlers that took longer than `maxRunMs`, whose keys were freed' },
  'ptk.dedup.record_lost': { kind: 'counter', about: 'records that the store lost while their run went on' },
  'ptk.dedup.abandoned': { kind: 'counter', about: 'dead runs with effects outside, by `decision`: done, run_again, escalated' },
  'ptk.dedup.unguarded': { kind: 'counter', about: 'runs without dedup: the store was down (`open`), or the key was missing' },
  'ptk.dedup.shadowed': { kind: 'counter', about: 'what shadow mode would not have run, by `reason`' },
  'ptk.dedup.results_dropped': { kind: 'counter', about: 'results not kept, by `reason`: size, form' },
  'ptk.fifo.parked': { kind: 'counter', about: 'messages that were stored until their turn, by `reason`: early, busy, blocked, epoch' },
  'ptk.fifo.not_parked': { kind: 'counter', about: 'messages too large to be stored until their turn, which were given back' },
  'ptk.fifo.blocked': { kind: 'counter', about: 'streams that stopped, by `reason`: attempts (of a number), epoch (a newer one)' },
  'ptk.fifo.lease_lost': { kind: 'counter', about: 'numbers that were run, and whose stream another run had taken meanwhile' },
  'ptk.fifo.gaps': { kind: 'counter', about: 'how often a sweep found a stream waiting for a missing number' },
  'ptk.retries.stored': {
    kind: 'counter',
    about: 'deliveries that were stored and acked, by `reason`: failed, retry, queued (behind their ordering key)',
  },
  'ptk.fifo.stuck': { kind: 'counter', about: 'how often a sweep found a stream whose next number is tried for too long' },
  'ptk.fifo.skipped': { kind: 'counter', about: 'gaps that a sweep passed over, whose numbers no publisher had written down' },
  'ptk.dead_letters': { kind: 'counter', about: 'messages that became dead letters, by `reason`; `consumer` is empty for the release' },
  'ptk.delay.lateness': {
    kind: 'histogram',
    unit: 'ms',
    about: 'from the due time to when the message was published, by the clock of the release',
    // Those that an SDK has by itself end at 10 s.
    bounds: latenessBoundsMs,
  },
  'ptk.delay.forged': { kind: 'counter', about: 'calls of the release that no queue of ours made, by `reason`: header, queue, token' },
  'ptk.pull.extension_ended': {
    kind: 'counter',
    about: 'deliveries that ran longer than Pub/Sub leaves them alone, by `why`: time, refused',
  },
  'ptk.pull.ack_failed': { kind: 'counter', about: 'acks that an exactly-once subscription refused' },
  'ptk.store.duration': { kind: 'histogram', unit: 'ms', about: 'calls of a record store, by `call` and `outcome`' },
} as const satisfies Readonly<Record<string, Metric>>;

export type MetricName = keyof typeof metrics;
