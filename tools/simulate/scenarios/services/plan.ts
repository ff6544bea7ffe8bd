import { type Choices, choicesOf, type TroubledPlan, troublesOf } from '../../engine/fault-plan.ts';
import { minute } from '../basic/plan.ts';

export const day = 24 * 60 * minute;
export const retentionDays = 9;

/** Each service has its own database. Only `billing` subscribes. */
export const serviceNames = ['sales', 'outlet', 'billing'] as const;
export type ServiceName = (typeof serviceNames)[number];
type TopicName = 'orders' | 'refunds';

/** A message. Its body is its id, and times count from the start of the run. */
export type Item = {
  readonly id: string;
  readonly service: ServiceName;
  readonly topic: TopicName;
  readonly stream: string;
  readonly atMs: number;
  readonly inTransaction: boolean;
  readonly dueMs?: number | undefined;
  /** The publisher cancels the delayed message, or reschedules it to `toMs`. */
  readonly change?: { readonly atMs: number; readonly toMs: number | undefined } | undefined;
  /** How much longer than usual Pub/Sub takes to deliver the message. */
  readonly lateMs: number;
  /** How often its handler fails in each subscription. */
  readonly failures: number;
  /** Pub/Sub rejects the message until this time. */
  readonly unpublishedUntilMs?: number;
  /** The message's handler fails until this time. */
  readonly failsUntilMs?: number;
};

export type Subscriber = {
  readonly name: string;
  readonly topic: TopicName;
  readonly transaction: boolean;
  readonly isBatched: boolean;
  /**
   * Set if the subscription is created while streams are running: by `subscribe`, or `aheadMs`
   * before the first `subscribe`.
   */
  readonly late?: { readonly atMs: number; readonly aheadMs: number | undefined };
};

/** A database is restored from a backup, or wiped. */
export type Restore = {
  readonly service: ServiceName;
  /** `undefined` for a wipe. */
  readonly backupAtMs: number | undefined;
  readonly atMs: number;
  /** Whether the restore stops the service's processes. */
  readonly stopsProcesses: boolean;
  /** New messages take the keys of rolled-back ones, as with ids from a database sequence. */
  readonly reusesKeys: boolean;
  /**
   * When the operator confirms the publisher's restore, or seeks after the subscriber's restore.
   */
  readonly followUpAtMs: number | undefined;
};

export type Setup = {
  /** The service of each worker. */
  readonly places: readonly ServiceName[];
  readonly subscribers: readonly Subscriber[];
  /** A second service that publishes under the same stream names as `sales`. */
  readonly second?: { readonly service: ServiceName; readonly hasSameEpoch: boolean } | undefined;
  readonly restore?: Restore | undefined;
  /** The streams are idle for days, and continue at `untilMs`. */
  readonly idle?:
    | { readonly untilMs: number; readonly expiring: readonly ServiceName[] }
    | undefined;
  /** A stored message may lack `ptk-source`. Each stream's messages up to this number do. */
  readonly unsourcedUpTo: number;
  readonly leaseMs: number;
  readonly storeTimeoutMs: number;
  readonly maxAttempts: number;
};

export type Plan = TroubledPlan & { readonly setup: Setup; readonly items: readonly Item[] };

/** The subjects on which a run can focus. */
const themes = [
  'publisher restore',
  'join',
  'expiry',
  'origins',
  'publisher restore',
  'no source',
  'expiry',
  'wipe',
  'join',
  'publisher restore',
  'subscriber restore',
] as const;
type Theme = (typeof themes)[number];

function restoreOf({ below, isBelow, pick }: Choices, theme: Theme, troubledMs: number) {
  const backupAtMs = troubledMs / 6 + below(troubledMs / 3);
  const atMs = backupAtMs + 5_000 + below(troubledMs / 4);
  const followUpAtMs = atMs + below(pick(5_000, 4 * minute));
  const common = {
    backupAtMs,
    atMs,
    followUpAtMs,
    stopsProcesses: isBelow(0.5),
    reusesKeys: false,
  };
  const restores: Partial<Record<Theme, Restore>> = {
    'publisher restore': {
      ...common,
      service: 'sales',
      reusesKeys: isBelow(0.3),
      followUpAtMs: isBelow(0.4) ? followUpAtMs : undefined,
    },
    wipe: { ...common, service: 'sales', backupAtMs: undefined, followUpAtMs: undefined },
    'subscriber restore': { ...common, service: 'billing', stopsProcesses: true },
  };
  return restores[theme];
}

function setupOf(choices: Choices, theme: Theme, troubledMs: number): Setup {
  const { pick, isBelow, below } = choices;
  const subscriber = (name: string, topic: TopicName): Subscriber => ({
    name,
    topic,
    transaction: isBelow(0.4),
    isBatched: isBelow(0.25),
  });
  const late = {
    atMs: troubledMs / 2 + below(troubledMs / 4),
    aheadMs: pick(undefined, below(minute)),
  };
  // Without a source, origins cannot be told apart.
  const hasSecond =
    theme === 'origins' || (theme !== 'no source' && isBelow(theme === 'join' ? 0.5 : 0.2));
  const service =
    theme === 'subscriber restore' ? 'outlet' : pick<ServiceName>('outlet', 'billing');
  const second = hasSecond
    ? { service, hasSameEpoch: isBelow(theme === 'join' ? 0.7 : 0.3) }
    : undefined;
  const expiring = pick<readonly ServiceName[]>(serviceNames, serviceNames, ['billing'], ['sales']);
  return {
    places: ['billing', 'sales', second?.service ?? 'billing', pick('billing', 'sales')],
    subscribers: [
      { ...subscriber('charges', 'orders'), ...(theme === 'join' && { late }) },
      ...(isBelow(0.25) ? [subscriber('credits', 'refunds')] : []),
    ],
    second,
    restore: restoreOf(choices, theme, troubledMs),
    idle: theme === 'expiry' ? { untilMs: pick(12, 12, 25) * day, expiring } : undefined,
    unsourcedUpTo: theme === 'no source' ? pick(1, 2, 3) : 0,
    leaseMs: pick(20_000, 60_000),
    storeTimeoutMs: 5_000,
    maxAttempts: 3,
  };
}

function itemsOf(choices: Choices, setup: Setup, theme: Theme, troubledMs: number): Item[] {
  const { pick, some, isBelow, below } = choices;
  const { second, restore, idle, subscribers } = setup;
  const streams = some(1, idle ? 3 : 2, (index) => `order-${index + 1}`);
  const [lateShare, failingShare] = [pick(0, 0.2, 0.4), pick(0, 0.15, 0.4)];
  const delayedShare = theme === 'join' ? 0.3 : pick(0, 0.2);
  const timeOf = () =>
    restore && isBelow(0.7)
      ? pick(below(10_000), restore.atMs - below(5_000), restore.atMs + below(8_000))
      : below(troubledMs) + (idle && isBelow(0.4) ? idle.untilMs : 0);
  const times = some(restore ? 8 : 5, 12, timeOf).toSorted((a, b) => a - b);
  return times.map((atMs, index): Item => {
    const service = second && isBelow(0.4) ? second.service : 'sales';
    const dueMs = isBelow(delayedShare)
      ? atMs + 5_000 + below(pick(minute, 8 * minute))
      : undefined;
    // A restore also undoes changes to the delay ledger, which no stream protocol can repair.
    const mayChange = dueMs !== undefined && restore?.service !== service;
    const item: Item = {
      id: `m${index + 1}`,
      service,
      topic: subscribers.length > 1 && isBelow(0.4) ? 'refunds' : 'orders',
      stream: streams[below(streams.length)] ?? '',
      atMs,
      inTransaction: isBelow(0.3),
      dueMs,
      change:
        mayChange && isBelow(0.5)
          ? { atMs: atMs + below(dueMs - atMs), toMs: pick(undefined, atMs + below(8 * minute)) }
          : undefined,
      lateMs: isBelow(lateShare) ? below(pick(10_000, 30_000, 100_000)) : 0,
      failures: isBelow(failingShare) ? pick(1, 2, setup.maxAttempts) : 0,
    };
    if (!idle || atMs >= idle.untilMs || !isBelow(0.25)) return item;
    const untilMs = idle.untilMs + below(2 * troubledMs);
    return pick<Item>(
      { ...item, dueMs: untilMs, change: undefined },
      { ...item, dueMs: atMs + 2 * minute, change: { atMs: atMs + 10_000, toMs: untilMs } },
      { ...item, dueMs: undefined, change: undefined, unpublishedUntilMs: untilMs },
      { ...item, failsUntilMs: untilMs },
    );
  });
}

/** The message then arrives while the retry of its replacement waits, if a fault has interrupted that. */
const inTransitMs = 20_000;

/** A further stream with a sequence of events that random messages seldom produce. */
function aimedItemsOf({ second, restore, idle, subscribers }: Setup): Partial<Item>[] {
  const { late } = subscribers[0] ?? {};
  // Both origins park a message before the stream has a cursor, and then the first one waits.
  if (idle && second)
    return [
      { atMs: 1_000, lateMs: 20_000 },
      { atMs: 2_000, dueMs: idle.untilMs },
      { atMs: 3_000 },
      { atMs: 4_000, service: second.service, lateMs: 30_000 },
      { atMs: 5_000, service: second.service },
    ];
  // A new message fails while a rolled-back message is parked at its position, or still in transit.
  if (restore?.service === 'sales')
    return [
      { atMs: 1_000 },
      { atMs: restore.atMs - 3_000, lateMs: 100_000 },
      { atMs: restore.atMs - 2_000, lateMs: restore.atMs % 2 === 0 ? 0 : inTransitMs },
      { atMs: restore.atMs + 3_000 },
      { atMs: restore.atMs + 8_000, failures: 1 },
    ];
  // A delayed message reaches a new subscription, and the message after it does not.
  return late
    ? [
        { atMs: 1_000, dueMs: late.atMs + 5 * minute },
        { atMs: 5_000 },
        { atMs: late.atMs + minute },
      ]
    : [];
}

export function planOf(seed: number): Plan {
  const theme = themes[seed % themes.length] ?? 'origins';
  const troubledMs = (theme === 'join' ? 6 : 2) * minute;
  const setup = setupOf(choicesOf(seed, 'setup'), theme, troubledMs);
  const troubles = troublesOf(choicesOf(seed, 'troubles'), setup.places, troubledMs);
  const choices = choicesOf(seed, 'items');
  const random = itemsOf(choices, setup, theme, troubledMs);
  const aimed = (choices.isBelow(setup.idle ? 0.6 : 0.2) ? aimedItemsOf(setup) : []).map(
    (item, index): Item => ({
      id: `a${index + 1}`,
      service: 'sales',
      topic: 'orders',
      stream: 'order-9',
      atMs: 0,
      inTransaction: false,
      lateMs: 0,
      failures: 0,
      ...item,
    }),
  );
  const isInTransit = setup.restore && aimed.some(({ lateMs }) => lateMs === inTransitMs);
  return {
    ...troubles,
    ...(isInTransit && { calls: { ...troubles.calls, lost: 0.15 } }),
    disasters: troubles.disasters.map((disaster, index) => ({
      ...disaster,
      atMs: disaster.atMs + (index % 2) * (setup.idle?.untilMs ?? 0),
    })),
    seed,
    troubledMs,
    spared: [],
    setup,
    items: [...random, ...aimed],
  };
}
