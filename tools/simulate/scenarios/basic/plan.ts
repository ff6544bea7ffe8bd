import type { CallTrouble } from '../../engine/machine.ts';
import { createDice } from '../../engine/random.ts';
import type { BrokerTrouble } from '../../fakes/pubsub.ts';
import type { MixedRelease } from '../../runner/scenario-seeds.ts';
import type { EarlierRelease } from '../../toolkit/released-versions.ts';

/** A message to publish. Times count from the start of the run. */
export type Sent = {
  readonly key: string;
  readonly atMs: number;
  /**
   * `direct`: by `publish`. `transaction`: in a transaction that also writes a document of the
   * publisher. `regretted`: the same, but rolled back. `function`: to the topic of the delay
   * function.
   */
  readonly way: 'direct' | 'transaction' | 'regretted' | 'function';
  readonly stream?: string;
  readonly dueMs?: number;
  /** When the publisher publishes the message again, although the first publish was confirmed. */
  readonly againMs?: number;
  /** Whether the message makes its handler hang, or kills the process. */
  readonly poison?: 'hangs' | 'kills';
};

/** What an operator does to a delayed message. */
export type Act = {
  readonly kind: 'cancel' | 'move';
  readonly key: string;
  readonly atMs: number;
  readonly toMs: number;
};

/**
 * What an operator does to a stream. `reset` moves the cursor by `numbers`, which may be negative,
 * and `replay` moves it back by `numbers`.
 */
export type Command = {
  readonly kind: 'skip' | 'resume' | 'reset' | 'replay';
  readonly stream: string;
  readonly atMs: number;
  readonly numbers: number;
  readonly force: boolean;
};

/** A fault of one process or of all processes. After a kill, a replacement starts in `forMs`. */
export type Disaster = {
  readonly kind: 'kill' | 'freeze' | 'outage' | 'failover';
  readonly atMs: number;
  readonly place: number;
  readonly forMs: number;
};

/**
 * Which of the product's programs the service runs. The service's app always publishes through
 * `connect`.
 */
export type Deployment = {
  /** Billing pulls with `subscribe`, or its messages are pushed to the fifo function. */
  readonly billedBy: 'connect' | 'functions';
  /**
   * Messages without a stream have a separate subscription. With functions, that subscription
   * pushes to the dedup function.
   */
  readonly splitsPlain: boolean;
  readonly releasedBy: 'connect' | 'appengine';
  /** Which processes of the app relay. With `none` only the schedule of the fifo function does. */
  readonly relays: 'one' | 'all' | 'none';
  /** The dedup and fifo functions have a queue, and store their retries. */
  readonly wakesFunctions?: boolean;
};

/** How the service is set up. */
export type Setup = Deployment & {
  readonly store: 'firestore' | 'redis' | 'two-tier';
  /** The handler's writes commit with the record that its message is done. */
  readonly transaction: boolean;
  /** Whether a transactional handler reads in its transaction before it writes. */
  readonly reads: boolean;
  /** Whether the app's own delayed messages get tasks. Those of the delay function always do. */
  readonly hasQueue: boolean;
  readonly leaseMs: number;
  readonly storeTimeoutMs: number;
  /** How many messages of a stream commit together. */
  readonly commitEvery: number;
  /** What happens to a stream's message that has failed too often. */
  readonly onPoison: 'block' | 'deadLetter';
  /** The number of failures after which a message is given up, or 0 for no limit. */
  readonly maxAttempts: number;
  /** Publishers number in compact mode. */
  readonly isCompact: boolean;
};

/** The probability of each fault in a handler run. */
export type HandlerTrouble = {
  readonly fails: number;
  /** The handler takes up to `slowMs`. */
  readonly slow: number;
  readonly slowMs: number;
  /** The process is killed just before or after the effect. */
  readonly killed: number;
  /** The process is frozen just before or after the effect. */
  readonly frozen: number;
  /** Redis fails over just before or after the effect. */
  readonly failover: number;
};

/** The faults that a run of any scenario can have. */
export type Troubles = {
  readonly seed: number;
  /** How long faults are injected. */
  readonly troubledMs: number;
  readonly broker: BrokerTrouble;
  readonly calls: CallTrouble;
  /** How far the clock is ahead, with one entry for each concurrent process. */
  readonly skewsMs: readonly number[];
  /** The names of the random faults that are suppressed. */
  readonly spared: readonly string[];
  /**
   * Each new process runs either this release or the current code, so the run includes rollouts
   * and rollbacks.
   */
  readonly release?: MixedRelease | undefined;
  /** Every process that starts before `untilMs` runs this release. */
  readonly earlier?: { readonly release: EarlierRelease | MixedRelease; readonly untilMs: number };
};

/** All planned events of a run of this scenario, so that the run can be repeated and minimized. */
export type Plan = Troubles & {
  /** No task is dispatched for this long after the start. */
  readonly queuePausedMs?: number;
  /** Pub/Sub delivers this message late. */
  readonly straggler?: { readonly key: string; readonly lateMs: number };
  readonly setup: Setup;
  readonly messages: readonly Sent[];
  readonly acts: readonly Act[];
  /** In chronological order. */
  readonly commands: readonly Command[];
  /** For each operator who redrives dead letters, the time at which that operator starts. */
  readonly redrivesAtMs: readonly number[];
  readonly disasters: readonly Disaster[];
  readonly handler: HandlerTrouble;
};

/** The virtual time at which each run begins. */
export const startMs = Date.UTC(2026, 0, 1);
export const minute = 60_000;
const places = 3;

export function planOf(seed: number, release?: MixedRelease): Plan {
  const plan = eventsOf(seed);
  const dice = createDice(seed, 'deployment', { spared: new Set(), struck: [] });
  const { store, isCompact } = plan.setup;
  const billedBy = dice.isBelow(0.5) ? 'connect' : 'functions';
  // An app that is given Redis starts its relay only at its first `subscribe` or its first write to
  // the outbox.
  const mayRelease = billedBy === 'connect' || store === 'firestore';
  const releasedBy =
    mayRelease && dice.isBelow(billedBy === 'connect' ? 0.75 : 0.5) ? 'connect' : 'appengine';
  const splitsPlain = isCompact || dice.isBelow(billedBy === 'connect' ? 0.1 : 0.4);
  const relays =
    billedBy === 'functions' && dice.isBelow(0.2) ? 'none' : dice.isBelow(0.15) ? 'all' : 'one';
  const wakesFunctions = billedBy === 'functions' && dice.isBelow(0.5);
  // An app without a queue releases no tasks, and needs a process that relays.
  const hasQueue = plan.setup.hasQueue || releasedBy === 'connect' || relays === 'none';
  const deployed: Plan = {
    ...plan,
    setup: { ...plan.setup, billedBy, releasedBy, splitsPlain, relays, wakesFunctions, hasQueue },
  };
  return release && relays === 'none' ? withoutOwnDelays(deployed) : deployed;
}

/**
 * In 0.7.0, only a relaying app creates the tasks that a publisher failed to create. Without such an
 * app, every delayed message goes through the delay function.
 */
const withoutOwnDelays = (plan: Plan): Plan => ({
  ...plan,
  acts: [],
  messages: plan.messages.map((sent): Sent => {
    const { stream: _, ...unordered } = sent;
    return sent.dueMs === undefined ? sent : { ...unordered, way: 'function' };
  }),
});

/** A plan before its deployment is chosen. */
type Events = Omit<Plan, 'setup'> & { readonly setup: Omit<Setup, keyof Deployment> };

function eventsOf(seed: number): Events {
  const dice = createDice(seed, 'plan', { spared: new Set(), struck: [] });
  const troubledMs = (2 + dice.below(8)) * minute;
  const some = <T>(most: number, make: (index: number) => T): T[] =>
    Array.from({ length: dice.below(most + 1) }, (_, index) => make(index));
  const chance = (most: number) => (dice.isBelow(0.5) ? 0 : dice.next() * most);
  const when = () => dice.below(troubledMs);
  const pick = <T>(...all: readonly [T, ...T[]]): T => all[dice.below(all.length)] ?? all[0];
  const streams = 1 + dice.below(2);
  const stream = () => ({ stream: `s${dice.below(streams)}` });
  const later = (atMs: number) => ({ dueMs: atMs + dice.below(8 * minute) });
  /** Messages of a burst overtake each other, and are committed in groups. */
  const burstAtMs = dice.isBelow(0.4) ? when() / 2 : undefined;
  const numberedAt = () =>
    burstAtMs === undefined ? when() : Math.floor(burstAtMs) + dice.below(5_000);
  const messages: Sent[] = [
    ...some(4, (index): Sent => {
      const atMs = when();
      const way = pick('direct', 'transaction', 'regretted');
      return {
        key: `plain-${index}`,
        atMs,
        way,
        ...(way === 'direct' && { againMs: atMs + dice.below(10 * minute) }),
      };
    }),
    ...some(
      8,
      (index): Sent => ({
        key: `number-${index}`,
        atMs: numberedAt(),
        way: pick('direct', 'direct', 'transaction', 'regretted'),
        ...stream(),
      }),
    ),
    ...some(4, (index): Sent => {
      const atMs = when();
      const way = pick('direct', 'transaction', 'function');
      return {
        key: `later-${index}`,
        atMs,
        way,
        ...later(atMs),
        ...(way !== 'function' && dice.isBelow(0.3) && stream()),
      };
    }),
  ];
  const leaseMs = pick(10_000, 10_000, 60_000);
  const delayed = messages.filter(({ dueMs, way }) => dueMs !== undefined && way !== 'function');
  const plan: Events = {
    seed,
    messages,
    troubledMs,
    spared: [],
    commands: [],
    redrivesAtMs: dice.isBelow(0.7) ? some(2, when) : [],
    setup: {
      store: pick('firestore', 'redis', 'two-tier'),
      transaction: dice.isBelow(0.4),
      reads: dice.isBelow(0.5),
      hasQueue: dice.isBelow(0.7),
      leaseMs,
      // As with the defaults, a lease outlasts several store calls that time out.
      storeTimeoutMs: leaseMs === 60_000 ? pick(1_000, 10_000) : 1_000,
      commitEvery: pick(1, 1, 5),
      onPoison: pick('block', 'deadLetter'),
      maxAttempts: pick(0, 2, 2, 5),
      isCompact: seed % 3 === 0,
    },
    acts: delayed.flatMap(({ key, atMs, dueMs }): Act[] => {
      if (dice.isBelow(0.5)) return [];
      // Often close to the message's due time.
      const thenMs = dice.isBelow(0.5)
        ? atMs + dice.below(8 * minute)
        : (dueMs ?? 0) + dice.below(400) - 200;
      return [
        { kind: pick('cancel', 'move'), key, atMs: thenMs, toMs: thenMs + dice.below(8 * minute) },
      ];
    }),
    disasters: some(6, () => ({
      kind: pick('kill', 'kill', 'kill', 'freeze', 'freeze', 'outage', 'failover'),
      atMs: when(),
      place: dice.below(places),
      forMs: dice.below(90_000),
    })),
    broker: { duplicate: chance(0.5), detour: chance(0.5), lostAck: chance(0.2) },
    // If more than a quarter of all calls failed for minutes, a handler's result might stay
    // unrecorded for a whole lease.
    calls: {
      refused: chance(0.08),
      lost: chance(0.08),
      late: chance(0.08),
      slow: chance(0.12),
      frozen: chance(0.01),
    },
    handler: {
      fails: chance(0.6),
      slow: chance(0.7),
      slowMs: pick(leaseMs, leaseMs, 200_000),
      killed: chance(0.3),
      frozen: chance(0.4),
      failover: pick(0, 0, 0, 0.1),
    },
    skewsMs: Array.from({ length: places }, () =>
      dice.isBelow(0.3) ? dice.below(2 * minute) - minute : 0,
    ),
  };

  // The following events are rare in production too. One kind per run keeps the timeline short.
  const commands = (choose: () => Pick<Command, 'kind' | 'force'>) =>
    messages
      .flatMap(({ stream, atMs }): Command[] =>
        // Mostly while the message is in transit, or its handler is running.
        stream === undefined || dice.isBelow(0.5)
          ? []
          : [
              {
                ...choose(),
                stream,
                atMs: atMs + dice.below(pick(200, 3_000, 2 * minute)),
                numbers: 1 + dice.below(3),
              },
            ],
      )
      .toSorted((a, b) => a.atMs - b.atMs);
  const poisoned = (poison: 'hangs' | 'kills') => {
    const chosen = messages[dice.below(messages.length)];
    return messages.map((sent) => (sent === chosen ? { ...sent, poison } : sent));
  };
  const percent = dice.below(100);
  if (percent < 15)
    return {
      ...plan,
      commands: commands(() => ({
        kind: pick('skip', 'reset', 'resume'),
        force: dice.isBelow(0.5),
      })),
    };
  if (percent < 25)
    return {
      ...plan,
      handler: { ...plan.handler, fails: pick(0, 0.6) },
      commands: commands(() => ({ kind: pick('replay', 'replay', 'skip', 'reset'), force: false })),
    };
  if (percent < 30) return { ...plan, messages: poisoned('hangs') };
  if (percent < 35 && plan.setup.maxAttempts > 0) return { ...plan, messages: poisoned('kills') };
  if (percent < 38) return withDeadLetters(plan);
  if (percent < 43) return withSlowRenewals(plan);
  if (percent < 46) return withSkipsDuringRuns(plan);
  if (percent < 47) return withPausedQueue(plan);
  if (percent < 48) return withHungStream(plan);
  if (percent < 50) return withSharedTransactions(plan);
  if (percent < 53) return withUnansweredWrites(plan);
  if (percent < 55) return withLostResponses(plan);
  if (percent < 56) return withReplayedRedrives(plan);
  if (percent < 62) return withCancelledHead(plan);
  return plan;
}

/** Most messages are given up, and publishing some of their dead letters fails. */
const withDeadLetters = (plan: Events): Events => ({
  ...plan,
  setup: { ...plan.setup, onPoison: 'deadLetter', maxAttempts: 2 },
  calls: { ...plan.calls, refused: 0.08 },
  handler: { ...plan.handler, fails: 0.8 },
});

/**
 * Most handlers run for long enough to renew their lease. Many renewals time out, and are applied
 * afterwards.
 */
const withSlowRenewals = (plan: Events): Events => ({
  ...plan,
  setup: { ...plan.setup, transaction: false, leaseMs: 10_000, storeTimeoutMs: 1_000 },
  calls: { refused: 0, lost: 0, late: 0, slow: 0.2, frozen: 0 },
  handler: { ...plan.handler, fails: 0, slow: 0.9, slowMs: 10_000 },
});

const inOneStream = ({ messages }: Events) =>
  messages.map((sent) =>
    sent.stream === undefined || sent.dueMs !== undefined
      ? sent
      : { ...sent, stream: 's0', atMs: 0 },
  );

/**
 * One stream's messages come at once, and an operator keeps trying to skip the one that is running.
 */
const withSkipsDuringRuns = (plan: Events): Events => ({
  ...plan,
  setup: { ...plan.setup, transaction: false, leaseMs: 60_000 },
  messages: inOneStream(plan),
  commands: [2, 6, 10, 14].map((second) => ({
    kind: 'skip',
    stream: 's0',
    atMs: second * 1_000,
    numbers: 1,
    force: false,
  })),
  handler: { ...plan.handler, fails: 0, slow: 0.5, slowMs: 15_000 },
});

/**
 * A stream begins with a delayed message, which a paused queue must not hold. Pub/Sub then delivers
 * it late, so the stream waits without a cursor. By then the subscription is registered, which may
 * skip a late message that is older (protocol 4.13).
 */
const withPausedQueue = (plan: Events): Events => ({
  ...plan,
  queuePausedMs: 25 * minute,
  straggler: { key: 'later-first', lateMs: 20 * minute },
  messages: [
    { key: 'later-first', atMs: 11 * minute, way: 'direct', dueMs: 12 * minute, stream: 's2' },
    { key: 'number-behind', atMs: 12 * minute, way: 'direct', stream: 's2' },
    ...plan.messages,
  ],
});

/** A stream begins with a delayed message that is cancelled, so only its tombstone frees the next. */
const withCancelledHead = (plan: Events): Events => ({
  ...plan,
  messages: [
    { key: 'later-first', atMs: 0, way: 'direct', dueMs: 15 * minute, stream: 's2' },
    { key: 'number-behind', atMs: minute, way: 'direct', stream: 's2' },
    ...plan.messages,
  ],
  acts: [{ kind: 'cancel', key: 'later-first', atMs: minute, toMs: 0 }, ...plan.acts],
});

/** A stream's handler hangs when the faults end, so the stream stalls for all of `maxRunMs`. */
const withHungStream = (plan: Events): Events => ({
  ...plan,
  messages: [
    ...plan.messages,
    { key: 'number-hung', atMs: plan.troubledMs, way: 'direct', stream: 's2', poison: 'hangs' },
    { key: 'number-behind', atMs: plan.troubledMs + 1_000, way: 'direct', stream: 's2' },
  ],
});

/**
 * One stream's messages share transactions and read each other's writes. Many calls fail or are
 * applied late.
 */
const withSharedTransactions = (plan: Events): Events => ({
  ...plan,
  setup: {
    ...plan.setup,
    transaction: true,
    reads: true,
    commitEvery: 5,
    leaseMs: 10_000,
    storeTimeoutMs: 1_000,
  },
  messages: inOneStream(plan),
  calls: { ...plan.calls, lost: 0.08, late: 0.08, slow: 0.1 },
  handler: { ...plan.handler, slow: 0.5, slowMs: 10_000 },
});

/**
 * A replay delivers each redriven message under two sequence numbers. Only the dedup records then
 * keep the stream's transactions from running it twice.
 */
const withReplayedRedrives = (plan: Events): Events => ({
  ...plan,
  setup: { ...plan.setup, transaction: true, onPoison: 'deadLetter', maxAttempts: 2 },
  messages: inOneStream(plan),
  handler: { ...plan.handler, fails: 0.8 },
  redrivesAtMs: [0],
  commands: [{ kind: 'replay', stream: 's0', atMs: plan.troubledMs, numbers: 100, force: false }],
});

/** Many writes get no answer, and nothing else goes wrong that would excuse a lost attempt. */
const withUnansweredWrites = (plan: Events): Events => ({
  ...plan,
  setup: {
    ...plan.setup,
    transaction: false,
    maxAttempts: 2,
    leaseMs: 60_000,
    storeTimeoutMs: 1_000,
  },
  disasters: [],
  calls: { refused: 0.08, lost: 0.08, late: 0.12, slow: 0.12, frozen: 0 },
  handler: { ...plan.handler, fails: 0.5, killed: 0, frozen: 0, failover: 0 },
});

/** Messages use up their attempts, while too few responses are lost to excuse a missing run. */
const withLostResponses = (plan: Events): Events => ({
  ...plan,
  setup: { ...plan.setup, maxAttempts: 3, leaseMs: 10_000, storeTimeoutMs: 1_000 },
  disasters: [],
  calls: { refused: 0, lost: 0.1, late: 0, slow: 0, frozen: 0 },
  handler: { ...plan.handler, fails: 0.9, slow: 0, killed: 0, frozen: 0, failover: 0 },
});
