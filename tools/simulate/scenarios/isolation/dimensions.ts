import { type Choices, choicesOf, type Disaster } from '../../engine/fault-plan.ts';
import { minute } from '../basic/plan.ts';
import { type Plan, type Setup, terraformBackOff } from './plan.ts';

/** A setting or fault that can be added to any incident, independently of the others. */
interface Dimension {
  /** Seeds the dimension's random numbers, so that a new dimension does not change the others. */
  readonly name: string;
  readonly chance: number;
  /**
   * Whether the dimension excuses long waits or ends the waits of streams, and so hides those waits
   * from the checks.
   */
  readonly hidesWaits?: boolean;
  add(plan: Plan, choices: Choices): Plan;
}

const withSetup = (plan: Plan, setup: Partial<Setup>): Plan => ({
  ...plan,
  setup: { ...plan.setup, ...setup },
});

/** A time just after the arrival of a message, when a worker is likely to hold messages. */
const busyInstant = ({ items }: Plan, { below, pick }: Choices): number =>
  (items[below(items.length)]?.atMs ?? 0) + below(pick(1_000, 5_000, 30_000));

/** Most faults of a plan occur at about the same time, so that they interact. */
const instantOfFault = (plan: Plan, choices: Choices): number =>
  choices.isBelow(0.7)
    ? busyInstant(plan, choicesOf(plan.seed, 'instant')) + choices.below(3_000)
    : busyInstant(plan, choices);

const withDisasters =
  (kind: Disaster['kind'], most: number): Dimension['add'] =>
  (plan, choices) => {
    const added = choices.some(1, most, () => ({
      kind,
      atMs: instantOfFault(plan, choices),
      place: choices.below(plan.skewsMs.length),
      forMs: choices.below(2_000),
    }));
    return { ...plan, disasters: [...plan.disasters, ...added] };
  };

const [shortestCallMs, longestCallMs] = [20, 2_000];

const dimensions: readonly Dimension[] = [
  {
    name: 'duration of handlers',
    chance: 0.8,
    add(plan, { next }) {
      // Every order of magnitude is equally likely.
      const takesMs = Math.round(shortestCallMs * (longestCallMs / shortestCallMs) ** next());
      return { ...plan, items: plan.items.map((item) => ({ takesMs, ...item })) };
    },
  },
  {
    name: 'pool',
    chance: 0.25,
    add: (plan, { pick }) =>
      withSetup(plan, { transaction: true, connections: plan.setup.connections ?? pick(1, 2, 4) }),
  },
  {
    name: 'a worker that joins',
    chance: 0.2,
    add: (plan, choices) =>
      plan.joinsAtMs.length > 0 ? plan : { ...plan, joinsAtMs: [busyInstant(plan, choices)] },
  },
  {
    name: 'batches',
    chance: 0.4,
    hidesWaits: true,
    add: (plan, { pick }) =>
      withSetup(plan, { batch: { size: pick(3, 10, 30), waitMs: pick(200, 1_000, 3_000) } }),
  },
  {
    name: 'back-off',
    chance: 0.5,
    add: (plan) => withSetup(plan, { doublingBackOff: terraformBackOff }),
  },
  {
    name: 'dead-letter policy',
    chance: 0.6,
    add: (plan) => withSetup(plan, { maxDeliveryAttempts: 5, doublingBackOff: terraformBackOff }),
  },
  {
    name: 'database outage',
    chance: 0.4,
    hidesWaits: true,
    add(plan, choices) {
      const { pick, below } = choices;
      const outage = {
        atMs: Math.max(instantOfFault(plan, choices) - below(6_000) - 1_000, 1_000),
        // A long outage outlasts five deliveries.
        forMs: pick(below(minute), 3 * minute, 3 * minute),
        failsAfterMs: pick(0, 0, 20_000),
      };
      // A handler with a transaction cannot run without the database.
      const setup = { withoutDatabase: pick('open', 'shadow'), transaction: false } as const;
      return { ...withSetup(plan, setup), outages: [outage] };
    },
  },
  { name: 'replaced workers', chance: 0.6, hidesWaits: true, add: withDisasters('restart', 3) },
  { name: 'a kill', chance: 0.25, hidesWaits: true, add: withDisasters('kill', 1) },
];

/**
 * Adds each dimension with its own probability. Half of the backlog incidents get no dimension that
 * hides waits.
 */
export function withDimensions(incident: Plan): Plan {
  const { seed, setup } = incident;
  const isBacklog = setup.aim === 'backlog' || setup.aim === 'sharing';
  const showsWaits = isBacklog && choicesOf(seed, 'shown waits').isBelow(0.5);
  return dimensions
    .filter(({ hidesWaits }) => !(showsWaits && hidesWaits))
    .reduce((plan, { name, chance, add }) => {
      const choices = choicesOf(seed, name);
      return choices.isBelow(chance) ? add(plan, choices) : plan;
    }, incident);
}
