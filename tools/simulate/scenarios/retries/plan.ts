import { type Choices, choicesOf, type TroubledPlan, troublesOf } from '../../engine/fault-plan.ts';
import { minute } from '../basic/plan.ts';

export const hour = 60 * minute;
export const day = 24 * hour;

/**
 * What a handler does with a message before it succeeds. A `deadLetter` step, or a step that
 * `repeats`, never leads to success.
 */
export type Step =
  | { readonly kind: 'wait'; readonly ms: number; readonly by: 'delayMs' | 'at' }
  /** `badWrite`: the database rejects the commit. `unreadable`: the body is not the expected JSON. */
  | { readonly kind: 'fail' | 'badWrite' | 'unreadable' | 'crash'; readonly repeats?: true }
  /**
   * After its timeout, the handler throws the signal's reason, returns as if it had succeeded, or
   * never ends.
   */
  | {
      readonly kind: 'hang';
      readonly afterwards: 'throws' | 'returns' | 'hangs';
      readonly repeats?: true;
    }
  | { readonly kind: 'deadLetter' };

/** A message. Its body and key are its id. */
export type Item = {
  readonly id: string;
  readonly atMs: number;
  readonly stream?: string;
  readonly orderingKey?: string;
  /** The publisher sends the message a second time after this delay. */
  readonly againAfterMs?: number;
  /** The handler's steps, by subscription name. */
  readonly steps: Readonly<Record<string, readonly Step[]>>;
};

export type Subscriber = {
  readonly name: string;
  readonly transaction: boolean;
  readonly retry?: { readonly attempts?: number; readonly minMs: number; readonly maxMs: number };
  /** Without this, a stream passes a message after its last attempt. */
  readonly hasNoOnPoison?: boolean;
  /** The subscription has no retry policy of its own. */
  readonly hasNoPolicy: boolean;
  readonly isOrdered: boolean;
  readonly batch?: { readonly size: number; readonly waitMs: number };
  readonly concurrency?: number;
  readonly perSecond?: number;
  /** `perSecond` limits all workers together. */
  readonly sharesRate?: boolean;
  readonly timeout?: { readonly ms: number; readonly option: 'timeoutMs' | 'maxRunMs' };
};

export type Setup = {
  readonly store: 'firestore' | 'redis' | 'two-tier';
  /** The subscriptions, which all belong to one topic. */
  readonly subscribers: readonly Subscriber[];
  readonly hidesAttempts: boolean;
  readonly isCompact: boolean;
  readonly leaseMs: number;
  readonly storeTimeoutMs: number;
  /**
   * The processes keep running through waits up to this length. During longer waits they are
   * closed, which takes much less real time.
   */
  readonly awakeMs: number;
  /** The minimum back-off of the subscriptions that have a retry policy. */
  readonly minBackOffMs?: number;
  /** The messages of one batch of an ordering key may arrive this far apart. */
  readonly longestGapMs?: number;
  /** The program names neither a database nor a dead-letter topic, so its attempts have no limit. */
  readonly namesOnlyRedis?: boolean;
};

/** A process pauses all its subscriptions. */
export type Pause = { readonly atMs: number; readonly place: number; readonly forMs: number };

export type Plan = TroubledPlan & {
  readonly setup: Setup;
  readonly items: readonly Item[];
  readonly pauses: readonly Pause[];
};

export function planOf(seed: number): Plan {
  const { some, below, pick, isBelow } = choicesOf(seed, 'length');
  const troubledMs = (2 + below(4)) * minute;
  const places = some(2, 3, (place) => place);
  const setup = setupOf(choicesOf(seed, 'setup'));
  const items = choicesOf(seed, 'rare').isBelow(0.02)
    ? copyBehindWait(setup)
    : itemsOf(choicesOf(seed, 'items'), setup, troubledMs);
  // Most pauses begin while messages are being handled.
  const pauseAtMs = () => (items[below(items.length)]?.atMs ?? 0) + below(pick(100, 1_000, minute));
  const pause = (): Pause => ({
    atMs: pauseAtMs(),
    place: below(places.length),
    forMs: below(pick(2_000, minute)),
  });
  const pauses = isBelow(0.25) ? some(1, 3, pause) : [];
  return {
    seed,
    troubledMs,
    spared: [],
    setup,
    items,
    pauses,
    ...troublesOf(choicesOf(seed, 'troubles'), places, troubledMs),
  };
}

function setupOf({ pick, isBelow }: Choices): Setup {
  const subscriber = (name: string): Subscriber => ({
    name,
    transaction: isBelow(0.5),
    ...(isBelow(0.6) && {
      retry: { attempts: pick(2, 3, 4), minMs: pick(1_000, 10_000), maxMs: pick(15_000, hour) },
    }),
    hasNoPolicy: isBelow(0.5),
    isOrdered: isBelow(0.7),
    ...(isBelow(0.35) && { batch: { size: pick(2, 3, 5), waitMs: pick(0, 1_000, 3_000) } }),
    ...(isBelow(0.2) && { concurrency: pick(1, 2) }),
    ...(isBelow(0.15) && { perSecond: pick(0.5, 2) }),
  });
  const leaseMs = pick(10_000, 60_000);
  return {
    store: pick('firestore', 'firestore', 'two-tier', 'redis'),
    subscribers: [subscriber('crm'), ...(isBelow(0.4) ? [subscriber('audit')] : [])],
    hidesAttempts: isBelow(0.7),
    isCompact: isBelow(0.25),
    leaseMs,
    storeTimeoutMs: leaseMs === 60_000 ? pick(1_000, 10_000) : 1_000,
    awakeMs: isBelow(0.1) ? 3 * hour : 15 * minute,
  };
}

/**
 * The copy of a finished message waits behind another message of its ordering key, for longer than
 * dedup remembers it.
 */
function copyBehindWait({ subscribers }: Setup): Item[] {
  const inAll = (...steps: Step[]) =>
    Object.fromEntries(subscribers.map(({ name }) => [name, steps]));
  return [
    { id: 'a1', atMs: 10_000, orderingKey: 'k', againAfterMs: 20_000, steps: inAll() },
    {
      id: 'a2',
      atMs: 13_000,
      orderingKey: 'k',
      steps: inAll({ kind: 'wait', ms: 30 * day, by: 'delayMs' }),
    },
  ];
}

function itemsOf(
  { pick, some, isBelow, below }: Choices,
  { subscribers }: Setup,
  troubledMs: number,
): Item[] {
  const waitMs = () =>
    pick(
      1_000,
      1_000 + below(10_000),
      below(minute),
      below(3 * minute),
      pick(below(2 * hour), day, 30 * day),
    );
  const step = (): Step =>
    isBelow(0.55) ? { kind: 'wait', ms: waitMs(), by: pick('delayMs', 'at') } : { kind: 'fail' };
  const stepsIn = ({ retry }: Subscriber): Step[] => {
    if (isBelow(0.5)) return [];
    if (isBelow(0.8)) return some(1, 3, step);
    return [
      ...some(0, 1, step),
      retry && isBelow(0.7) ? { kind: 'fail', repeats: true } : { kind: 'deadLetter' },
    ];
  };
  // Messages come in bursts, so that they compete within a key, a stream or a batch.
  return some(1, 3, (burst) => {
    const atMs = below(troubledMs * 0.8);
    const usual = pick('stream', 'key', 'key', 'none');
    return some(1, 4, (index): Item => {
      const order = isBelow(0.8) ? usual : pick('stream', 'key', 'none');
      return {
        id: `${'abc'.charAt(burst)}${index + 1}`,
        atMs: atMs + index * pick(0, 0, 20, 3_000),
        ...(order === 'stream' && { stream: pick('s', 's', 's', 't') }),
        ...(order === 'key' && { orderingKey: pick('k', 'k', 'k', 'l') }),
        ...(isBelow(0.2) && { againAfterMs: below(pick(100, minute)) }),
        steps: Object.fromEntries(subscribers.map((one) => [one.name, stepsIn(one)])),
      };
    });
  }).flat();
}
