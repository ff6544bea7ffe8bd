import {
  type Body,
  type Fault,
  leaseMs,
  type Operation,
  type Scenario,
  type Subscription,
  sentTopic,
} from './case.ts';
import { diceOf } from './dice.ts';

export const workerCount = 3;
const streamCount = 6;

const handlers: readonly Omit<Subscription, 'topic'>[] = [
  { name: 'plain' },
  { name: 'transaction', transaction: true },
  { name: 'transaction-retry', transaction: true, retry: true },
  { name: 'batch', batch: true, retry: true },
  { name: 'batch-transaction', batch: true, transaction: true },
  { name: 'serializable', transaction: true, serializable: true },
  { name: 'sender', transaction: true, sends: true },
];

export const subscriptions: readonly Subscription[] = [
  ...['unordered', 'ordered'].flatMap((topic) =>
    handlers.map((handler) => ({ ...handler, name: `${topic}-${handler.name}`, topic })),
  ),
  { name: 'ordered-group', topic: 'ordered', commitEvery: 5 },
  { name: 'ordered-group-transaction', topic: 'ordered', commitEvery: 5, transaction: true },
  { name: 'sent-transaction', topic: sentTopic, transaction: true },
];

/**
 * The operations of one publisher: one for each phase (wave) of the test. All publishers use the
 * same few streams.
 */
function publisherOf(seed: number, index: number, waves: number): Operation[] {
  const { between, chance, oneOf } = diceOf(seed, `publisher ${index}`);
  const newBody = (id: string, topic: string): Body => ({
    id,
    ...(topic === 'ordered' && { stream: `s${between(1, streamCount)}` }),
    ...(chance(0.06) && { delayMs: between(300, 5_000) }),
    ...(chance(0.5) && { workMs: between(1, 40) }),
    ...(chance(0.06) && {
      failures: Array.from({ length: oneOf(1, 1, 2) }, () => oneOf('error', 'statement', 'retry')),
    }),
    ...(chance(0.03) && { fate: 'poison' }),
  });
  const operations: Operation[] = [];
  for (let wave = 1; wave <= waves; wave++) {
    const id = `p${index}.${wave}`;
    const repeated = chance(0.15) ? operations.at(-between(1, 3)) : undefined;
    const topic = repeated?.topic ?? (chance(0.6) ? 'ordered' : 'unordered');
    const kind = oneOf('publish', 'own transaction', 'own transaction', 'ptk.transaction');
    const length = oneOf(1, 1, 2, 4);
    operations.push({
      id,
      wave,
      kind,
      topic,
      bodies: repeated?.bodies ?? Array.from({ length }, (_, n) => newBody(`${id}.${n}`, topic)),
      ...(kind !== 'publish' && {
        rollsBack: chance(0.2),
        isSplit: chance(0.3),
        holdMs: between(0, 40),
      }),
    });
  }
  return operations;
}

/**
 * Publishes messages, after the faults, whose handlers run for longer than one lease while other
 * workers receive duplicates.
 */
function slowPublisher(wave: number): Operation[] {
  const slow = { id: 'slow', workMs: leaseMs + 10_000 };
  const inStream = [
    { ...slow, id: 'slow.1', stream: 'slow' },
    { id: 'slow.2', stream: 'slow' },
  ];
  return [
    { id: 'slow-stream', wave, kind: 'publish', topic: 'ordered', bodies: inStream },
    ...[0, leaseMs, 1_000].map(
      (waitMs, copy): Operation => ({
        id: `slow-key.${copy}`,
        waitMs,
        kind: 'publish',
        topic: 'unordered',
        bodies: [slow],
      }),
    ),
  ];
}

export type Wave = {
  /** The index of the worker that meets `fault`. */
  readonly victim: number;
  readonly fault: Fault;
  /** Every worker meets these faults. */
  readonly cuts: readonly Fault[];
};

/**
 * A random workload for every kind of handler on one database, and the faults to inject in each
 * phase (wave) of the test.
 */
export function loadOf(seed: number, laps: number): { scenario: Scenario; waves: Wave[] } {
  const { between, oneOf, shuffled } = diceOf(seed, 'faults');
  const lap = ['kill', 'kill', 'kill', 'freeze', 'freeze', 'server kill', 'server kill'] as const;
  const kinds = shuffled([...Array.from({ length: laps }, () => lap).flat(), 'failover' as const]);
  const waves = kinds.map(
    (kind, index): Wave => ({
      victim: index % workerCount,
      fault: { kind, count: between(1, 30) },
      cuts: [
        { kind: 'cut after', step: 'before COMMIT', count: between(1, 4) },
        {
          kind:
            index === 0 ? oneOf('silent before', 'silent after') : oneOf('cut before', 'cut after'),
          count: between(1, 30),
        },
      ],
    }),
  );
  const publishers = [
    ...Array.from({ length: 2 * workerCount }, (_, n) => publisherOf(seed, n, waves.length)),
    slowPublisher(waves.length + 1),
  ];
  return { scenario: { name: 'load', stores: ['postgres'], subscriptions, publishers }, waves };
}
