import { calmBroker, calmCalls } from '../../../tools/simulate/engine/environment.ts';
import type { Item, Plan } from '../../../tools/simulate/scenarios/isolation/plan.ts';

// Plans that once revealed a fault. They are written out, so that they do not change with the
// generator of plans. Their seeds only decide latencies and random back-offs.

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
  calls: calmCalls,
  broker: calmBroker,
  handler: { fails: 0, slow: 0, slowMs: 0, killed: 0, frozen: 0 },
  skewsMs: [0],
};

const underPolicy = {
  delivery: 'pull',
  transaction: false,
  storesRetries: false,
  onPoison: 'retry',
  maxDeliveryAttempts: 5,
} as const;

const doublingBackOff = { minMs: 1_000, maxMs: 600_000 };

/** A worker is killed between the claim of a message and the start of its handler. */
export const killsBehindOrderingKey: Plan = {
  ...oneWorker,
  seed: 9_000_001_111,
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
