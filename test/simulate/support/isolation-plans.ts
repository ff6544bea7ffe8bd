import { calmBroker, calmCalls } from '../../../tools/simulate/engine/environment.ts';
import type { Item, Plan } from '../../../tools/simulate/scenarios/isolation/plan.ts';

// Simulator scenarios (plans) that once revealed a bug. They are written out, so that they do not
// change with the random generator of plans. Their seeds only decide latencies and random
// back-offs.

const times = <T>(length: number, make: (n: number) => T): T[] =>
  Array.from({ length }, (_, index) => make(index + 1));

const slow = (id: string, atMs: number): Item => ({ id, atMs, behaviour: 'slow' });

const healthy = (stepMs: number): Item[] =>
  times(8, (n) => ({
    id: `h${n}`,
    atMs: 5_000 + n * stepMs,
    behaviour: 'healthy',
    ...(n % 2 === 0 && { stream: `h${n}` }),
  }));

const oneWorker = {
  spared: [],
  disasters: [],
  outages: [],
  joinsAtMs: [],
  calls: calmCalls,
  broker: calmBroker,
  handler: { fails: 0, slow: 0, slowMs: 0, killed: 0, frozen: 0 },
  skewsMs: [0],
};

const underPolicy = {
  delivery: 'pull',
  flowControl: 160,
  transaction: false,
  hasRetryOption: false,
  onPoison: 'retry',
  maxDeliveryAttempts: 5,
} as const;

const doublingBackOff = { minMs: 1_000, maxMs: 600_000 };

/** A worker is killed after it has taken the lease on a message, and before the handler starts. */
export const killsBehindOrderingKey: Plan = {
  ...oneWorker,
  seed: 9_000_001_150,
  troubledMs: 240_000,
  items: times(120, (n) => ({ ...slow(`p${n}`, 5_000), orderingKey: 'p' })),
  disasters: times(7, (n) => ({ kind: 'kill', place: 0, atMs: n * 25_000, forMs: 1_000 })),
  setup: { ...underPolicy, aim: 'crashes', concurrency: 5, transaction: true },
};

/** A worker is killed while a message waits for its batch to fill. */
export const killBeforeBatch: Plan = {
  ...oneWorker,
  seed: 9_000_000_383,
  troubledMs: 480_000,
  items: [
    { id: 'i1', atMs: 5_000, behaviour: 'interrupted', kills: 5 },
    ...times(6, (n) => slow(`p${n}`, 5_000 + n * 300)),
    ...healthy(30_000),
  ],
  setup: {
    ...underPolicy,
    aim: 'interruptions',
    concurrency: 20,
    batch: { size: 3, waitMs: 3_000 },
    doublingBackOff,
  },
};

/** A busy worker with `onOutage: 'open'` is replaced twice while the database is down. */
export const replacementsInOutage: Plan = {
  ...oneWorker,
  seed: 9_000_000_436,
  troubledMs: 240_000,
  items: [
    ...times(60, (n) => slow(`p${n}`, 5_000)),
    ...times(90, (n) => slow(`q${n}`, 5_000 + n * 500)),
    ...healthy(8_000),
  ],
  disasters: [
    { kind: 'restart', place: 0, atMs: 9_227, forMs: 311 },
    { kind: 'restart', place: 0, atMs: 20_168, forMs: 193 },
  ],
  outages: [{ atMs: 6_387, forMs: 180_000, failsAfterMs: 0 }],
  setup: { ...underPolicy, aim: 'busy', concurrency: 5, withoutDatabase: 'open', doublingBackOff },
};

const withoutPolicy = {
  delivery: 'pull',
  flowControl: 1_000,
  transaction: false,
  hasRetryOption: true,
  onPoison: 'retry',
  maxDeliveryAttempts: undefined,
} as const;

const backlog = (streams: number, length: number, takesMs: number): Item[] =>
  times(length, (n) => ({ ...slow(`a${n}`, 5_000), stream: `a${n % streams}`, takesMs }));

/**
 * A worker with a concurrency of 1 handles a backlog so quickly that the stream runs out of
 * delivered messages in each turn, while the last ack still counts against flow control.
 */
export const oneSlotAndQuickHandler: Plan = {
  ...oneWorker,
  seed: 9_000_000_141,
  troubledMs: 120_000,
  items: [...backlog(1, 500, 160), ...healthy(1_000)],
  setup: { ...withoutPolicy, aim: 'backlog', concurrency: 1 },
};

/**
 * A stream occupies the worker's only handler slot, and its backlog exceeds the largest
 * flow-control limit. The excess must be stored in the database and acked.
 */
export const oneSlotAndLongBacklog: Plan = {
  ...oneWorker,
  seed: 9_000_000_056,
  troubledMs: 120_000,
  items: [...backlog(1, 2_000, 1_000), ...healthy(1_000)],
  setup: { ...withoutPolicy, aim: 'backlog', concurrency: 1 },
};

/** A second worker starts when Pub/Sub has nothing left to deliver. */
export const workerAddedToBacklog: Plan = {
  ...oneWorker,
  seed: 9_000_000_484,
  troubledMs: 90_000,
  joinsAtMs: [25_000],
  items: backlog(12, 1_200, 400),
  setup: { ...withoutPolicy, aim: 'sharing', concurrency: 100, transaction: true, connections: 3 },
};

/**
 * During an outage, messages that arrived before their turn are stored as retries. Afterwards they
 * must not occupy the worker's only handler slot while they wait.
 */
export const storedEarlyMessages: Plan = {
  ...oneWorker,
  seed: 9_000_000_291,
  troubledMs: 120_000,
  items: [
    { id: 'a0', atMs: 5_000, behaviour: 'hangs', stream: 'a0' },
    ...backlog(1, 1_291, 1_000),
    ...healthy(1_000),
  ],
  disasters: [{ kind: 'restart', place: 0, atMs: 7_628, forMs: 4 }],
  outages: [{ atMs: 7_003, forMs: 58_221, failsAfterMs: 0 }],
  setup: {
    ...underPolicy,
    aim: 'backlog',
    flowControl: 1_000,
    concurrency: 1,
    hasRetryOption: true,
    withoutDatabase: 'open',
    doublingBackOff,
  },
};

/**
 * Retries that hang compete with healthy messages for the worker's only database connection. They
 * get the chance because a quick commit lets the worker take leases on more messages than it has
 * connections.
 */
export const retriesOnOneConnection: Plan = {
  ...oneWorker,
  seed: 9_000_000_355,
  troubledMs: 120_000,
  items: [
    ...times(12, (n): Item => ({ id: `f${n}`, atMs: 5_000, behaviour: 'failsThenHangs' })),
    ...healthy(100).map((item) => ({ ...item, atMs: item.atMs + 25_000 })),
  ],
  setup: { ...withoutPolicy, aim: 'retries', concurrency: 5, transaction: true, connections: 1 },
};

const jobs = (minutes: readonly number[]): Item[] =>
  minutes.map((length, index) => ({
    id: `l${index + 1}`,
    atMs: 5_000 + index * 100,
    behaviour: 'long',
    takesMs: length * 60_000,
  }));

/** A job of 70 minutes has the only slot, while streams end and further messages arrive. */
export const longJobs: Plan = {
  ...oneWorker,
  seed: 9_000_000_027,
  troubledMs: 300_000,
  items: [...jobs([70, 20]), ...times(30, (n) => slow(`q${n}`, n <= 15 ? 10_000 : 120_000))],
  setup: {
    ...underPolicy,
    aim: 'long runs',
    concurrency: 1,
    timeoutMs: 'default',
    doublingBackOff,
  },
};

/** The jobs of a stream wait behind one of 70 minutes. */
export const longJobsInStream: Plan = {
  ...longJobs,
  items: jobs([70, 35, 35]).map((item) => ({ ...item, stream: 'l' })),
  setup: { ...longJobs.setup, concurrency: 2, timeoutMs: 3 * 3_600_000 },
};
