import { choicesOf, withoutFaults } from '../../engine/fault-plan.ts';
import { day, type Item, type Plan, planOf, type Step, type Subscriber } from './plan.ts';

// Situations of an ordering key that random plans rarely reach.

const crm: Subscriber = { name: 'crm', transaction: false, hasNoPolicy: true, isOrdered: true };

const inKey = (id: string, atMs: number, ...steps: Step[]): Item => ({
  id,
  atMs,
  orderingKey: 'k',
  steps: { crm: steps },
});

/**
 * A message fails after it has been queued for longer than its subscription retains messages. With
 * Redis and no dead-letter topic, that retention is the only limit of its attempts.
 */
const failureAfterQueue = (plan: Plan): Plan => ({
  ...plan,
  setup: {
    ...plan.setup,
    store: 'redis',
    namesOnlyRedis: true,
    subscribers: [{ ...crm, retry: { minMs: 1_000, maxMs: 15_000 } }],
  },
  items: [
    inKey('a1', 10_000, { kind: 'wait', ms: 30 * day, by: 'delayMs' }),
    inKey('a2', 13_000, { kind: 'fail' }, { kind: 'fail' }),
  ],
});

/**
 * Refused calls nack the start of a batch while its rest is in transit. A worker holds such a nack
 * for up to a second, so the rest must be later than usual.
 */
const nacksInTransit = (plan: Plan): Plan => ({
  ...plan,
  setup: { ...plan.setup, longestGapMs: 2_000, subscribers: [crm] },
  items: Array.from({ length: 24 }, (_, index) => ({
    ...inKey(`a${index + 1}`, 10_000),
    orderingKey: `k${index % 4}`,
  })),
  calls: { ...plan.calls, refused: 0.25 },
});

/** Replaces one plan in fifty. */
export function withAim(plan: Plan): Plan {
  const aim = [failureAfterQueue, nacksInTransit][choicesOf(plan.seed, 'aim').below(100)];
  return aim ? aim({ ...withoutFaults(planOf(plan.seed)), pauses: [] }) : plan;
}
