import { endedKeepMs } from '../../shared/delay/ledger.ts';
import { chunkBytes, packedBytes } from '../../shared/delay/payloads.ts';
import { hopMs } from '../../shared/delay/tasks.ts';
import { outboxOptions } from '../../shared/outbox/options.ts';
import {
  dueEntryReads,
  ledgerStandbyFactor,
  standbyReads,
  storedWaitCounts,
} from './stored-waits.ts';
import {
  type Arrival,
  type CountedWay,
  type Counts,
  countedIn,
  nameOf,
  total,
  type Way,
  weighted,
} from './ways.ts';

/**
 * A steady flow through one subscription. Four fields are shares of its messages: `duplicates`,
 * `retries`, `early` (arriving out of order) and `together` (arriving in bursts).
 */
export type Load = Readonly<
  Record<
    | 'perSecond'
    | 'bytes'
    | 'streams'
    | 'queues'
    | 'workers'
    | 'delayMs'
    | 'keepMs'
    | 'handlingMs'
    | 'duplicates'
    | 'early'
    | 'together'
    | 'retries',
    number
  >
>;

/** A setup's use of the cloud services under a load. */
export type Usage = ReturnType<typeof usageOf>;

/**
 * The approximate bytes that the toolkit's attributes, the id and the publish time add to a
 * message.
 */
export const envelopeBytes = 200;
/** The minimum size that Pub/Sub bills for a request. */
const leastBilledBytes = 1_000;
/** The share of Redis memory in use at which Terraform's alert fires. */
const cacheAlertShare = 0.8;
/** A publisher treats a stream as idle after this time without a message. */
const streamIdleSeconds = 10;
const gib = 2 ** 30;

export function usageOf(table: readonly CountedWay[], way: Way, load: Load) {
  const { delay, ...prompt } = way;
  const single = countsOf(table, prompt, 'single');
  const instead = (arrival: Arrival) =>
    way.order ? weighted([1, countsOf(table, prompt, arrival)], [-1, single]) : {};
  // The share of messages after which their stream becomes idle, assuming random arrivals.
  const loneShare =
    (1 - load.early - load.together) *
    Math.exp((-load.perSecond / load.streams) * streamIdleSeconds);
  const handling = weighted(
    [1, single],
    [load.duplicates, countsOf(table, prompt, 'redelivered')],
    [loneShare, instead('lone')],
    [load.early, instead('early')],
    [load.together, instead('together')],
    [load.retries, addedByRetry(table, prompt, load)],
    // With several workers, a stream's position is read again, because another worker may have
    // advanced it.
    [way.order && load.workers > 1 ? 1 - load.together : 0, { 'reads ptk-cursors': 1 }],
  );

  const encodedBytes = Math.ceil(load.bytes / 3) * 4 + envelopeBytes;
  const chunks =
    delay === 'ledger' && encodedBytes > packedBytes
      ? Math.ceil((load.bytes + envelopeBytes) / chunkBytes)
      : 0;
  const delaying = delay
    ? forFleet(addedByDelay(table, { ...way, delay }, load, chunks), load)
    : {};
  // The estimates for handling and for delaying may both subtract the same operation, so drop the
  // counts that end up at or below zero.
  const counts = Object.fromEntries(
    Object.entries(weighted([1, handling], [1, delaying])).filter(([, count]) => count > 1e-9),
  );

  const taskBytes = chunks > 0 ? envelopeBytes : encodedBytes;
  const bytesIn = (of: Counts, collection: string) => of[`storedBytes ptk-${collection}`] ?? 0;
  const byteMs =
    (bytesIn(handling, 'dedup') + bytesIn(delaying, 'dedup')) * load.keepMs +
    bytesIn(counts, 'outbox') * outboxOptions.stubTtlSeconds.default * 1_000 +
    bytesIn(counts, 'delays') * (load.delayMs + endedKeepMs) +
    (delay === 'ledger' ? load.bytes * load.delayMs : 0);
  const perMs = load.perSecond / 1_000;
  const functions = way.via === 'functions' ? [handling, ...(delay ? [delaying] : [])] : [];
  return {
    /** The operations of an average message. */
    counts,
    /** The bytes that Pub/Sub bills for each publish or delivery. */
    messageBytes: Math.max(load.bytes + envelopeBytes, leastBilledBytes),
    taskBytes,
    /** The stored data in the steady state, when data expires as fast as it is added. */
    storedGib: (perMs * byteMs) / gib,
    cacheGib: (perMs * total(counts, 'redisBytes') * load.keepMs) / gib / cacheAlertShare,
    /** Pushes a second, for each function. */
    pushes: functions.map((stage) => total(stage, 'deliveries') * load.perSecond),
  };
}

/**
 * The operations that a retry adds: storing the retry until it is due, and one more attempt. That
 * attempt first finds the message's deduplication record, as a redelivery does.
 */
function addedByRetry(table: readonly CountedWay[], way: Way, load: Load): Counts {
  const perSecond = load.perSecond * load.retries;
  const attempt = Object.entries(
    weighted([1, countsOf(table, way, 'single')], [1, countsOf(table, way, 'redelivered')]),
  ).filter(([name]) => /^(reads|writes|refused|redisCalls)\b/.test(name));
  return weighted(
    [1, Object.fromEntries(attempt)],
    [1, storedWaitCounts('ptk-retries', perSecond)],
    [standbyReads(load.workers, perSecond), { 'reads ptk-retries': 1 }],
  );
}

/**
 * Adjusts the operations per delayed message, which were measured with one worker and a Cloud Tasks
 * queue, to the given load. Without a queue, a worker finds each entry that is due.
 */
function forFleet(delaying: Counts, { queues, workers, perSecond }: Load): Counts {
  const { taskCalls: _, dispatches: __, ...untasked } = delaying;
  const standby = ledgerStandbyFactor * standbyReads(workers, perSecond);
  return queues > 0
    ? weighted([1, delaying], [standby, { 'reads ptk-delays': 1 }])
    : weighted([1, untasked], [dueEntryReads(perSecond) + standby, { 'reads ptk-delays': 1 }]);
}

/**
 * The operations that a delay adds to a message. The delay function runs before the consumer, and
 * was measured with a consumer that does not use the toolkit. `connect` was measured end to end.
 */
function addedByDelay(
  table: readonly CountedWay[],
  way: Way & Required<Pick<Way, 'delay'>>,
  load: Load,
  chunks: number,
): Counts {
  const { delay, commitEvery: _, ...prompt } = way;
  const isStage = way.via === 'functions';
  const delayed: Way = isStage ? { via: way.via, delay } : { ...prompt, delay };
  const without = isStage ? { publishes: 1, deliveries: 1 } : countsOf(table, prompt, 'single');
  const chunk = Object.fromEntries(
    Object.entries(countsOf(table, delayed, 'large')).filter(([name]) =>
      name.endsWith(' ptk-payloads'),
    ),
  );
  const hop = {
    taskCalls: 1,
    dispatches: 1,
    ...(delay === 'ledger' && { 'reads ptk-delays': 1, 'writes ptk-delays': 1 }),
  };
  const furtherHops = delay === 'handler-less' ? 0 : Math.ceil(load.delayMs / hopMs) - 1;
  return weighted(
    [1, countsOf(table, delayed, 'single')],
    [-1, without],
    [chunks, chunk],
    [furtherHops, hop],
  );
}

function countsOf(table: readonly CountedWay[], way: Way, arrival: Arrival): Counts {
  const counts = countedIn(table, way)?.arrivals[arrival];
  if (!counts) throw new Error(`the table of counts lacks "${arrival}" of ${nameOf(way)}`);
  return counts;
}
