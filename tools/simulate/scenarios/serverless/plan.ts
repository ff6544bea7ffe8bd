import { calmCalls } from '../../engine/environment.ts';
import { type Choices, choicesOf, isCalm } from '../../engine/fault-plan.ts';
import { minute } from '../basic/plan.ts';
import * as retries from '../retries/plan.ts';

/** What the handler of the first subscription publishes for a message, to a topic of its own. */
export type Reply = { readonly stream?: string; readonly delayMs?: number };

export type Item = retries.Item & {
  /** `transaction` is `ptk.transaction`, and `runTransaction` is that of `ptk.firestore`. */
  readonly way: 'publish' | 'transaction' | 'runTransaction';
  readonly dueMs?: number;
  readonly reply?: Reply;
};

export type Setup = retries.Setup & {
  /** Cloud Tasks call the receivers when stored work is due. */
  readonly hasWakeUps: boolean;
  /** A schedule calls `ptk.work` each minute. */
  readonly hasTicks: boolean;
  /** Without wake-ups, a queue serves only delayed messages. */
  readonly hasQueue: boolean;
  /** `event`: Eventarc pushes, so a wake-up needs the option `endpoint`. */
  readonly form: 'fetch' | 'event';
  /** An instance without a request is ended after this time. */
  readonly idleMs: number;
  /** An instance keeps its CPU between requests, so a timer that starts a handler would show. */
  readonly keepsCpu: boolean;
  /** A push has no CPU once its ack deadline is over. */
  readonly endsAtDeadline: boolean;
  /** SIGTERM comes only after the requests that were routed to an instance have reached its program. */
  readonly waitsForRouted?: boolean;
};

export type Plan = Omit<retries.Plan, 'setup' | 'items'> & {
  readonly setup: Setup;
  readonly items: readonly Item[];
  /** The probability that one of the disasters also strikes the instance of a request. */
  readonly struckRequests: number;
  /**
   * The probability that the busy instances are killed directly after a commit to one of these
   * collections.
   */
  readonly crashes: { readonly collections: readonly string[]; readonly chance: number };
  /** The probability that a call to Cloud Tasks or Pub/Sub fails while the database works. */
  readonly failures: { readonly tasks: number; readonly pubsub: number };
  /** Stream timers vanish, as when a process deletes one and dies. Only a sweep then ends the wait. */
  readonly losesTimers: boolean;
};

const storedWork = [
  'ptk-outbox',
  'ptk-streams',
  'ptk-delays',
  'ptk-retries',
  'ptk-parked',
  'ptk-dead-letters',
];

/** Waits are limited when a schedule ticks, because simulating each tick takes real time. */
const longestWaitWithTicksMs = 4 * minute;

/** The messages, handlers and faults of `retries`, on another platform. */
export function planOf(seed: number): Plan {
  const plan = retries.planOf(seed);
  const choices = choicesOf(seed, 'platform');
  const { pick, isBelow, below } = choices;
  // With many messages, the wake-up for one message would hide the missing wake-up of another.
  const isSparse = isBelow(0.6);
  const woken = isSparse ? 'wake-ups' : pick('wake-ups', 'wake-ups', 'ticks', 'both');
  const form = pick('fetch', 'fetch', 'event');
  const hasQueue = woken !== 'ticks' || form === 'event';
  const setup: Setup = {
    ...plan.setup,
    isCompact: isBelow(0.35),
    // Without a queue, a failed message is nacked, and only a retry policy spaces its redeliveries.
    subscribers: plan.setup.subscribers
      .slice(0, isSparse ? 1 : undefined)
      .map((one) => ({ ...one, hasNoPolicy: one.hasNoPolicy && hasQueue })),
    hasWakeUps: woken !== 'ticks',
    hasTicks: woken !== 'wake-ups',
    hasQueue,
    form,
    idleMs: pick(2_000, 20_000, 15 * minute),
    keepsCpu: isBelow(0.15),
    endsAtDeadline: isBelow(0.3) && !isCalm(plan),
  };
  const chosen = plan.items
    .slice(0, isSparse ? 1 + below(3) : undefined)
    .map((item) => itemOf(choices, setup, item));
  // A stream's counter still holds a message after a wake-up only if that message is the last of
  // the run, and publishing it fails.
  const isCarried = isSparse && setup.isCompact && choicesOf(seed, 'carried').isBelow(0.4);
  const items = isCarried ? chosen.slice(0, 1).map(inStream) : chosen;
  const chance = (...all: [number, ...number[]]) => (isCalm(plan) ? 0 : pick(...all));
  return {
    ...plan,
    setup,
    items,
    pauses: [],
    losesTimers: isSparse && !isCalm(plan) && choicesOf(seed, 'timers').isBelow(0.15),
    struckRequests: pick(0, 0.05, isSparse ? 0.6 : 0.25),
    crashes: {
      collections: storedWork.filter(() => isBelow(0.5)),
      chance: chance(0, 0.1, isSparse ? 0.6 : 0.2),
    },
    failures: {
      tasks: isSparse ? chance(0, 0.5, 0.9) : chance(0, 0, 0.5),
      pubsub: isCarried ? chance(0.9) : chance(0, 0, 0.5, 0.9),
    },
  };
}

export const isWoken = ({ hasWakeUps, hasTicks }: Setup): boolean => hasWakeUps || hasTicks;

/**
 * In a sixth of the plans, only pushes reach the service. Its handlers fail, and ask for no longer
 * a delay than their back-off can be. Calls do not fail, because only a tick repairs that.
 */
export function withoutWakeUps(plan: Plan): Plan {
  if (!choicesOf(plan.seed, 'wake-ups').isBelow(1 / 6)) return plan;
  const stepOf = (step: retries.Step): retries.Step =>
    step.kind === 'wait' ? { ...step, ms: Math.min(step.ms, 10_000) } : step;
  const items = plan.items.map(({ dueMs, reply, ...item }) => ({
    ...item,
    way: 'publish' as const,
    steps: Object.fromEntries(
      Object.entries(item.steps).map(([name, steps]) => [
        name,
        steps.filter(({ kind }) => kind !== 'crash').map(stepOf),
      ]),
    ),
  }));
  return {
    ...plan,
    setup: {
      ...plan.setup,
      // A message that is stored to spare a policy's deliveries needs a tick.
      hidesAttempts: true,
      hasWakeUps: false,
      hasTicks: false,
      hasQueue: false,
      form: 'fetch',
      endsAtDeadline: false,
    },
    items,
    disasters: plan.disasters.filter(({ kind }) => kind === 'restart'),
    calls: calmCalls,
    handler: { ...plan.handler, killed: 0, frozen: 0 },
    skewsMs: plan.skewsMs.map(() => 0),
    hasCrashes: false,
    losesTimers: false,
    crashes: { collections: [], chance: 0 },
    failures: { tasks: 0, pubsub: 0 },
  };
}

const inStream = ({ id, atMs, steps, way }: Item): Item => ({ id, atMs, steps, way, stream: 's' });

function itemOf(
  { pick, isBelow, below }: Choices,
  { hasQueue, hasTicks, subscribers }: Setup,
  given: retries.Item,
): Item {
  const limited = (ms: number) => (hasTicks ? Math.min(ms, longestWaitWithTicksMs) : ms);
  const delayMs = () => limited(1 + below(pick(10_000, 3 * minute, retries.day)));
  const steps = Object.entries(given.steps).map(([name, all]) => [
    name,
    all.map((step) => (step.kind === 'wait' ? { ...step, ms: limited(step.ms) } : step)),
  ]);
  // A handler without a transaction publishes again in each run, and a delayed reply would replace
  // the previous reply.
  const mayDelayReply = hasQueue && subscribers[0]?.transaction;
  const reply: Reply = {
    ...(isBelow(0.5) && { stream: 'replies' }),
    ...(mayDelayReply && isBelow(0.3) && { delayMs: delayMs() }),
  };
  const item: Item = {
    ...given,
    steps: Object.fromEntries(steps),
    way: pick('publish', 'transaction', 'transaction', 'runTransaction'),
    ...(hasQueue &&
      given.againAfterMs === undefined &&
      isBelow(0.2) && { dueMs: given.atMs + delayMs() }),
    ...(isBelow(0.4) && { reply }),
  };
  // `publish` refuses an ordering key on a delayed message.
  const { orderingKey: _, ...unordered } = item;
  return item.dueMs === undefined ? item : unordered;
}
