import { calmBroker, calmCalls } from '../../engine/environment.ts';
import { choicesOf, type Disaster, isCalm, troublesOf } from '../../engine/fault-plan.ts';
import type * as retries from '../retries/plan.ts';
import type * as serverless from '../serverless/plan.ts';

/** Each round ends without traffic, because a later message would restart a stalled stream. */
const roundMs = 20_000;

/**
 * Workers are replaced one by one, each during a burst of messages in streams. No handler fails by
 * itself, and half of the plans have no other fault.
 */
export function pullPlanOf(seed: number): retries.Plan {
  const { pick, some, below, isBelow } = choicesOf(seed, 'rollout');
  const places = some(2, 3, (place) => place);
  const streams = some(1, 3, (index) => 'stu'.charAt(index));
  const rounds = some(2, 4, (round) => {
    const fromMs = 5_000 + round * roundMs;
    const burstMs = pick(100, 1_000, 2_000);
    const restart: Disaster = {
      kind: 'restart',
      atMs: fromMs + 100 + below(burstMs + 500),
      place: round % places.length,
      forMs: below(2_000),
    };
    const items = some(4, 9, (index) => ({
      id: `${'abcd'.charAt(round)}${index + 1}`,
      atMs: fromMs + below(burstMs),
      stream: streams[below(streams.length)] ?? 's',
      steps: { crm: [] },
    }));
    return { restart, items };
  });
  const subscriber: retries.Subscriber = {
    name: 'crm',
    transaction: isBelow(0.5),
    hasNoPolicy: isBelow(0.15),
    isOrdered: false,
    ...(isBelow(0.5) && { retry: { attempts: pick(1, 3), minMs: 10_000, maxMs: 15_000 } }),
    ...(isBelow(0.4) && { batch: { size: pick(2, 5), waitMs: pick(0, 200) } }),
    ...(isBelow(0.3) && { concurrency: pick(1, 2) }),
  };
  const plan: retries.Plan = {
    seed,
    troubledMs: rounds.length * roundMs,
    spared: [],
    setup: {
      store: pick('firestore', 'firestore', 'two-tier', 'redis'),
      subscribers: [subscriber],
      hidesAttempts: isBelow(0.7),
      isCompact: isBelow(0.25),
      leaseMs: pick(10_000, 60_000),
      storeTimeoutMs: 1_000,
      awakeMs: Number.POSITIVE_INFINITY,
      minBackOffMs: 10_000,
    },
    items: rounds.flatMap(({ items }) => items),
    pauses: [],
    disasters: rounds.map(({ restart }) => restart),
    broker: calmBroker,
    calls: calmCalls,
    handler: { fails: 0, slow: 0, slowMs: 0, killed: 0, frozen: 0 },
    skewsMs: places.map(() => 0),
  };
  if (isBelow(0.5)) return plan;
  const troubles = troublesOf(choicesOf(seed, 'troubles'), places, plan.troubledMs);
  const outages = plan.disasters
    .filter(() => isBelow(0.3))
    .map((restart): Disaster => ({ ...restart, kind: 'outage', forMs: below(pick(20, 2_000)) }));
  return {
    ...plan,
    ...troubles,
    disasters: [...plan.disasters, ...outages],
    parkingFaults: { open: pick(0, 0.1), closing: 0.5 },
  };
}

/** The rollout plan for a service that uses `receive` with wake-ups. */
export function pushPlanOf(seed: number): serverless.Plan {
  const plan = pullPlanOf(seed);
  const { pick, isBelow } = choicesOf(seed, 'platform');
  return {
    ...plan,
    setup: {
      ...plan.setup,
      hasWakeUps: true,
      hasTicks: false,
      hasQueue: true,
      form: pick('fetch', 'fetch', 'event'),
      idleMs: 3 * roundMs,
      keepsCpu: isBelow(0.15),
      endsAtDeadline: false,
      waitsForRouted: isCalm(plan),
    },
    items: plan.items.map((item) => ({ ...item, way: 'publish' })),
    // After a longer outage, a receiver may repeat a handler that it could not record as finished.
    disasters: plan.disasters.map((one) =>
      one.kind === 'outage'
        ? { ...one, forMs: Math.min(one.forMs, plan.setup.storeTimeoutMs / 4) }
        : one,
    ),
    struckRequests: 0,
    crashes: { collections: [], chance: 0 },
    failures: { tasks: 0, pubsub: 0 },
    losesTimers: false,
  };
}
