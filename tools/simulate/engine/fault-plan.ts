import { type HandlerTrouble, minute, type Troubles } from '../scenarios/basic/plan.ts';
import { calmBroker, calmCalls } from './environment.ts';
import { createDice, type Dice } from './random.ts';

/**
 * A `restart` calls `close`. After a restart or a kill, a replacement process starts in `forMs`.
 */
export type Disaster = {
  readonly kind: 'kill' | 'freeze' | 'outage' | 'restart';
  readonly atMs: number;
  readonly place: number;
  readonly forMs: number;
};

/** The faults of a scenario whose processes all use `connect`. */
export type TroubledPlan = Troubles & {
  readonly disasters: readonly Disaster[];
  readonly handler: Omit<HandlerTrouble, 'failover'>;
  /** A message kills the process that handles it. */
  readonly hasCrashes?: boolean;
  /** The chance of a fault directly after an open or a closing process has parked a message. */
  readonly parkingFaults?: { readonly open: number; readonly closing: number };
};

/**
 * Whether no call fails, no clock is wrong, and no process stops without `close`. Such a run is
 * checked against exact counts and times.
 */
export const isCalm = ({
  calls,
  disasters,
  handler,
  skewsMs,
  hasCrashes,
  parkingFaults,
}: TroubledPlan): boolean =>
  !hasCrashes &&
  !parkingFaults &&
  [...Object.values(calls), ...skewsMs, handler.killed, handler.frozen].every(
    (value) => value === 0,
  ) &&
  disasters.every(({ kind }) => kind === 'restart');

/** Whether the plan is calm, and also delivers no message twice unless the message was nacked. */
export const hasNoCopies = (plan: TroubledPlan): boolean =>
  isCalm(plan) && plan.broker.duplicate === 0 && plan.broker.lostAck === 0;

/** The plan without any fault of a call, a delivery, a process or a clock. */
export const withoutFaults = <Plan extends TroubledPlan>(plan: Plan): Plan => ({
  ...plan,
  disasters: [],
  broker: calmBroker,
  calls: calmCalls,
  handler: { ...plan.handler, killed: 0, frozen: 0 },
  skewsMs: plan.skewsMs.map(() => 0),
});

export type Choices = Dice & {
  pick<T>(...all: readonly [T, ...T[]]): T;
  some<T>(least: number, most: number, make: (index: number) => T): T[];
};

export function choicesOf(seed: number, name: string): Choices {
  const dice = createDice(seed, name, { spared: new Set(), struck: [] });
  return {
    ...dice,
    pick: (...all) => all[dice.below(all.length)] ?? all[0],
    some: (least, most, make) =>
      Array.from({ length: least + dice.below(most - least + 1) }, (_, index) => make(index)),
  };
}

type Trouble = Pick<TroubledPlan, 'disasters' | 'broker' | 'calls' | 'handler' | 'skewsMs'>;

export function troublesOf(
  { pick, some, isBelow, below, next }: Choices,
  places: readonly unknown[],
  troubledMs: number,
): Trouble {
  const chance = (most: number) => (isBelow(0.5) ? 0 : next() * most);
  const disasters = some(0, 4, (): Disaster[] => {
    const kind = pick('restart', 'restart', 'restart', 'kill', 'kill', 'freeze', 'outage');
    const first: Disaster = {
      kind,
      atMs: below(troubledMs),
      place: below(places.length),
      forMs: below(pick(2_000, minute)),
    };
    // The replacement process is closed while it is still subscribing.
    return kind === 'restart' && isBelow(0.3)
      ? [first, { ...first, atMs: first.atMs + first.forMs + below(80) }]
      : [first];
  }).flat();
  const troubled: Trouble = {
    disasters,
    broker: { duplicate: chance(0.5), detour: chance(0.5), lostAck: chance(0.2) },
    calls: {
      refused: chance(0.08),
      lost: chance(0.08),
      late: chance(0.08),
      slow: chance(0.12),
      frozen: chance(0.005),
    },
    // The larger `slowMs` exceeds the time for which `close` waits.
    handler: {
      fails: chance(0.3),
      slow: chance(0.5),
      slowMs: pick(10_000, 50_000),
      killed: chance(0.1),
      frozen: chance(0.1),
    },
    skewsMs: places.map(() => (isBelow(0.2) ? below(2 * minute) - minute : 0)),
  };
  if (isBelow(0.65)) return troubled;
  return {
    disasters: disasters.filter(({ kind }) => kind === 'restart'),
    broker: isBelow(0.6) ? { ...calmBroker, detour: troubled.broker.detour } : troubled.broker,
    calls: calmCalls,
    handler: { ...troubled.handler, killed: 0, frozen: 0 },
    skewsMs: places.map(() => 0),
  };
}
