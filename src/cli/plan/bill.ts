import type { Prices } from './prices.ts';
import { monthMs } from './quantities.ts';
import type { Load, Usage } from './usage.ts';
import { type Measure, total, type Way } from './ways.ts';

/** One line of the monthly bill. */
type Item = ReturnType<typeof itemOf>;

/**
 * Terraform's defaults. A function has one CPU. Ten instances of the release service can handle the
 * dispatches of one queue.
 */
export const deployed = {
  concurrency: 20,
  instances: 20,
  memoryGib: 0.5,
  releasesPerSecond: 50,
  releaseInstances: 10,
};

const monthSeconds = monthMs / 1_000;
const monthHours = monthSeconds / 3_600;
/** Cloud Tasks bills one operation for each chunk of this size in a task. */
const taskChunkBytes = 32_000;
/**
 * App Engine bills an instance for `idleBilledSeconds` after its last request. A function is billed
 * in steps of `billedStepMs`.
 */
const idleBilledSeconds = 900;
const billedStepMs = 100;
/** Memorystore's capacity tiers, with their minimum sizes in GiB. */
const cacheTiers = [
  [1, 'M1'],
  [5, 'M2'],
  [11, 'M3'],
  [36, 'M4'],
  [101, 'M5'],
] as const;

export function billOf(way: Way, load: Load, usage: Usage, prices: Prices): Item[] {
  const monthly = (...measures: readonly Measure[]) =>
    measures.reduce((sum, measure) => sum + total(usage.counts, measure), 0) *
    load.perSecond *
    monthSeconds;
  const documents = (name: string, measure: Measure, per100k: number) =>
    itemOf(`Firestore ${name}`, monthly(measure), 'documents', per100k / 1e5);
  const underWay = usage.pushes.map(
    (perSecond) => (perSecond * Math.ceil(load.handlingMs / billedStepMs) * billedStepMs) / 1_000,
  );
  const functionInstances = sum(
    underWay.map((requests) => Math.max(busyShare(requests), requests / deployed.concurrency)),
  );
  const releases = way.delay === 'handler-less' ? 0 : monthly('dispatches') / monthSeconds;
  const releaseInstances = Math.max(
    busyShare(releases * idleBilledSeconds),
    releases / deployed.releasesPerSecond,
  );
  return [
    itemOf(
      'Pub/Sub throughput',
      (monthly('publishes', 'deliveries') * usage.messageBytes) / 2 ** 30,
      'GiB',
      prices.pubsubPerTib / 1_024,
    ),
    documents('reads', 'reads', prices.readsPer100k),
    documents('writes', 'writes', prices.writesPer100k),
    documents('refused writes', 'refused', prices.refusedWritesPer100k),
    documents('deletes', 'deletes', prices.deletesPer100k),
    documents('TTL deletes', 'ttlDeletes', prices.deletesPer100k),
    itemOf('Firestore storage', usage.storedGib, 'GiB', prices.storagePerGibMonth),
    ...(way.store === 'redis' || way.store === 'two-tier' ? [cacheOf(usage.cacheGib, prices)] : []),
    itemOf(
      'Cloud Tasks',
      monthly('taskCalls', 'dispatches') * Math.ceil(usage.taskBytes / taskChunkBytes),
      'operations',
      prices.tasksPerMillion / 1e6,
    ),
    itemOf(
      'App Engine release',
      releaseInstances * monthHours,
      'instance hours',
      prices.appEnginePerHour,
    ),
    itemOf(
      'Function requests',
      sum(usage.pushes) * monthSeconds,
      'requests',
      prices.requestsPerMillion / 1e6,
    ),
    itemOf(
      'Function time',
      functionInstances * monthHours,
      'instance hours',
      (prices.cpuPerSecond + deployed.memoryGib * prices.memoryPerGibSecond) * 3_600,
    ),
  ].filter(({ amount }) => amount > 0);
}

const itemOf = (item: string, amount: number, unit: string, price: number) => ({
  item,
  amount,
  unit,
  cost: amount * price,
});

export const sum = (values: readonly number[]): number =>
  values.reduce((all, value) => all + value, 0);

/**
 * The share of time in which at least one request is running, for random (Poisson) arrivals with an
 * average of `requests` concurrent requests.
 */
const busyShare = (requests: number): number => 1 - Math.exp(-requests);

/**
 * The cheapest Memorystore instance that is large enough. The smallest instance of a higher tier
 * may cost less than an exact fit.
 */
function cacheOf(neededGib: number, prices: Prices): Item {
  const size = Math.ceil(neededGib);
  return cacheTiers
    .filter((_, index) => size < (cacheTiers[index + 1]?.[0] ?? Number.POSITIVE_INFINITY))
    .map(([least, tier]) =>
      itemOf(
        'Memorystore for Redis',
        Math.max(size, least),
        'GiB',
        prices[`redis${tier}PerGibHour`] * monthHours,
      ),
    )
    .reduce((best, other) => (other.cost < best.cost ? other : best));
}
