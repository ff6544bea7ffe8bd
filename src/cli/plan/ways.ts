import type { delays, orders, stores } from '../command-line/definitions.ts';

/**
 * A setup of the toolkit whose cost can be estimated. `via` says how the toolkit runs: through
 * `connect`, as wrappers that the user composes (`library`), or as its Cloud Run `functions`.
 */
export type Way = {
  readonly via: 'connect' | 'library' | 'functions';
  /** Where dedup keeps its records; absent for a subscriber that does not use the toolkit. */
  readonly store?: (typeof stores)[number];
  readonly order?: (typeof orders)[number];
  readonly delay?: (typeof delays)[number];
  readonly commitEvery?: number;
  /**
   * Out-of-order messages wait in memory instead of in the database. Set only for `library` and
   * `functions`, because `connect` always does so.
   */
  readonly waits?: true;
};

export function nameOf({ via, store, order, delay, commitEvery, waits }: Way): string {
  const parts = [
    store && `once (${store})`,
    order && `in order (${order})`,
    delay && `later (${delay})`,
    commitEvery && `commitEvery ${commitEvery}`,
    waits && 'waiting',
  ];
  return `${via}: ${parts.filter(Boolean).join(', ')}`;
}

/** The measures that are counted per message, with their column headings. */
export const headings = {
  reads: 'reads',
  writes: 'writes',
  deletes: 'deletes',
  refused: 'refused',
  ttlDeletes: 'TTL deletes',
  redisCalls: 'Redis calls',
  taskCalls: 'task calls',
  dispatches: 'dispatches',
  publishes: 'publishes',
  deliveries: 'deliveries',
  storedBytes: 'bytes kept',
  redisBytes: 'Redis bytes',
} as const;

export type Measure = keyof typeof headings;
export const measures = Object.keys(headings) as Measure[];

/** Counts per message, keyed by `MEASURE` or `MEASURE COLLECTION`. A missing key means 0. */
export type Counts = Readonly<Record<string, number>>;

/** The sum of one measure over all collections. */
export const total = (counts: Counts, measure: Measure): number =>
  Object.entries(counts).reduce(
    (sum, [name, count]) => (name.split(' ')[0] === measure ? sum + count : sum),
    0,
  );

/** Adds up several `Counts`, each multiplied by its factor. */
export function weighted(...terms: readonly (readonly [factor: number, counts: Counts])[]): Counts {
  const sum: Record<string, number> = {};
  for (const [factor, counts] of terms)
    for (const [name, count] of Object.entries(counts))
      sum[name] = (sum[name] ?? 0) + factor * count;
  return sum;
}

/**
 * How a message arrives; docs/internals/cost-model.md describes each case. The counts of
 * `redelivered` and `republished` are only the extra operations of the duplicate.
 */
export type Arrival =
  | 'single'
  | 'lone'
  | 'redelivered'
  | 'republished'
  | 'early'
  | 'parked'
  | 'oneByOne'
  | 'together'
  | 'large';

export type CountedWay = {
  readonly way: Way;
  readonly arrivals: Partial<Readonly<Record<Arrival, Counts>>>;
};

export const countedIn = (table: readonly CountedWay[], way: Way): CountedWay | undefined =>
  table.find((row) => nameOf(row.way) === nameOf(way));
