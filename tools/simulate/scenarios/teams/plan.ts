import { hash } from '../../../../src/shared/core/message.ts';
import { type Choices, choicesOf, type TroubledPlan, troublesOf } from '../../engine/fault-plan.ts';
import { gapTimeoutMs } from '../../toolkit/settings.ts';
import { minute } from '../basic/plan.ts';
import { type ServiceName, subscriptionPath, type TopicName } from './names.ts';

export type Region = 'eu' | 'us';

/** The first runs of a message in one subscription fail. */
export type Flaw = {
  readonly subscription: string;
  readonly runs: number;
  /** `publishes`: the handler calls `publish`, and does not catch its error. */
  readonly how: 'throws' | 'publishes';
};

/** A message. Its body is its id. Times count from the start of the run. */
export type Item = {
  readonly id: string;
  readonly topic: TopicName;
  /** An attribute, for filters. */
  readonly region: Region;
  readonly stream?: string;
  /** `dueMs` applies to a publisher's message, and `delayMs` to a handler's message. */
  readonly dueMs?: number;
  readonly delayMs?: number;
  /** The handler sets no stream: the toolkit derives `stream` from the forwarded attributes. */
  readonly isStreamDerived?: true;
  readonly flaw?: Flaw;
  /** The replies that the replying subscription publishes for this message, in order. */
  readonly replies: readonly Item[];
};

/** Messages that the sales service publishes together. */
export type Publishing = {
  readonly id: string;
  readonly atMs: number;
  readonly items: readonly Item[];
  /**
   * `list`: one call for each topic. `in turn`, `at once`: one call for each message, awaited one
   * after the other or together.
   */
  readonly calls: 'list' | 'in turn' | 'at once';
  readonly transaction: 'none' | 'committed' | 'rolled back';
  /** A job is a separate process, which exits after its `flush` or `close`. */
  readonly by: 'app' | 'app that flushes' | 'job that flushes' | 'job that closes';
  /** Whether different data are published afterwards under the key of the first message. */
  readonly reusesKey: boolean;
};

export type Subscriber = {
  readonly name: string;
  readonly service: ServiceName;
  readonly topic: TopicName;
  readonly consumer: string;
  /** The subscription receives only messages of this region. */
  readonly region?: Region;
  /**
   * Set if the subscription is created while streams are running: by `subscribe`, or some time
   * before the first `subscribe`.
   */
  readonly late?: {
    readonly atMs: number;
    readonly by: 'subscribe' | 'terraform';
    readonly aheadMs: number;
  };
  readonly transaction: boolean;
  /**
   * How the handler publishes replies: by `publish` with the received attributes and no key, or by
   * `context.send`.
   */
  readonly replies?: 'publish' | 'send';
  readonly onPoison: 'block' | 'deadLetter';
};

export type Setup = {
  /** Where each service keeps its keys. */
  readonly stores: Readonly<Record<ServiceName, 'firestore' | 'redis' | 'two-tier'>>;
  /** The service of each concurrent process. */
  readonly places: readonly ServiceName[];
  readonly subscribers: readonly Subscriber[];
  /**
   * Whether a service may create tasks in the other service's queue. Publishing to the other
   * service's topics is never allowed.
   */
  readonly sharesQueues: boolean;
  readonly hidesAttempts: boolean;
  readonly isCompact: boolean;
  readonly leaseMs: number;
  readonly storeTimeoutMs: number;
  readonly maxAttempts: number;
};

/**
 * The first delivery of a message to `packing` is delayed by this time. An infinite delay means
 * that something outside the toolkit has acked the message.
 */
export type Straggler = { readonly id: string; readonly lateMs: number };

export type Plan = TroubledPlan & {
  readonly setup: Setup;
  readonly publishings: readonly Publishing[];
  readonly straggler?: Straggler | undefined;
};

const withDerivedStream = (source: string | undefined, reply: Item): Item =>
  source === undefined || reply.stream !== undefined || reply.delayMs !== undefined
    ? reply
    : {
        ...reply,
        stream: `${source}@${reply.topic}~${hash(subscriptionPath('packing')).slice(0, 12)}`,
        isStreamDerived: true,
      };

/** The messages of publishers and of handlers. */
export const itemsOf = ({ publishings }: Plan): Item[] =>
  publishings.flatMap(({ items }) => items.flatMap((item) => [item, ...item.replies]));

/**
 * Each part has its own random numbers, so that a new choice in one part does not change the
 * others.
 */
export function planOf(seed: number): Plan {
  const troubledMs = (2 + choicesOf(seed, 'length').below(4)) * minute;
  const setup = setupOf(choicesOf(seed, 'setup'), troubledMs);
  const publishings = publishingsOf(choicesOf(seed, 'publishings'), setup, troubledMs);
  // A straggler may become a dead letter, which needs a store that keeps dead letters.
  const straggler =
    setup.stores.shipping === 'redis'
      ? undefined
      : stragglerOf(choicesOf(seed, 'straggler'), publishings);
  return {
    seed,
    troubledMs,
    spared: [],
    setup,
    publishings,
    straggler,
    ...troublesOf(choicesOf(seed, 'troubles'), setup.places, troubledMs),
  };
}

function stragglerOf(
  { pick, isBelow, below }: Choices,
  publishings: readonly Publishing[],
): Straggler | undefined {
  const candidates = publishings
    .flatMap(({ items }) => items)
    .filter(({ stream, topic }) => stream && topic === 'orders');
  const { id } = candidates[below(candidates.length - 1)] ?? {};
  return id !== undefined && isBelow(0.3)
    ? { id, lateMs: pick(2 * gapTimeoutMs, Number.POSITIVE_INFINITY) }
    : undefined;
}

function setupOf({ pick, isBelow, below }: Choices, troubledMs: number): Setup {
  const subscriber = (name: string, service: ServiceName, topic: TopicName): Subscriber => ({
    name,
    service,
    topic,
    consumer: name,
    transaction: isBelow(0.5),
    onPoison: pick('block', 'deadLetter'),
  });
  const packing = subscriber('packing', 'shipping', 'orders');
  const late = {
    atMs: below(troubledMs),
    by: pick('subscribe', 'terraform'),
    aheadMs: below(minute),
  } as const;
  const isLate = isBelow(0.6);
  const isFiltered = !isLate || (late.by === 'terraform' && isBelow(0.4));
  const audit: Subscriber = {
    ...subscriber('audit', pick('sales', 'shipping'), 'orders'),
    ...(isLate && { late }),
    ...(isFiltered && { region: pick<Region>('eu', 'us') }),
  };
  // A message from before a late subscription may become a dead letter, which needs a store that
  // keeps dead letters.
  const storeOf = (service: ServiceName) =>
    pick(
      'firestore',
      'firestore',
      'two-tier',
      isLate && audit.service === service ? 'firestore' : 'redis',
    );
  const leaseMs = pick(10_000, 60_000);
  return {
    stores: { sales: storeOf('sales'), shipping: storeOf('shipping') },
    places: ['sales', 'shipping', pick('sales', 'shipping')],
    subscribers: [
      { ...packing, replies: packing.transaction ? pick('send', 'send', 'publish') : 'publish' },
      { ...packing, name: 'returns', topic: 'refunds', consumer: pick('returns', 'packing') },
      subscriber('tracking', 'sales', 'parcels'),
      audit,
    ],
    sharesQueues: isBelow(0.6),
    hidesAttempts: isBelow(0.7),
    isCompact: isBelow(0.25),
    leaseMs,
    storeTimeoutMs: leaseMs === 60_000 ? pick(1_000, 10_000) : 1_000,
    maxAttempts: pick(2, 3, 4),
  };
}

function publishingsOf(
  { pick, some, isBelow, below }: Choices,
  { subscribers, stores, maxAttempts }: Setup,
  troubledMs: number,
): Publishing[] {
  const flawIn = (topic: TopicName): { readonly flaw?: Flaw } => {
    const candidates = subscribers.filter((one) => one.topic === topic);
    const subscriber = candidates[below(candidates.length)];
    if (!subscriber || !isBelow(0.2)) return {};
    // An operator discards a message that never stops failing, which needs a limit of attempts.
    const most = stores[subscriber.service] === 'redis' ? maxAttempts : Number.POSITIVE_INFINITY;
    const runs = pick(1, maxAttempts - 1, maxAttempts, maxAttempts + 1, most);
    return {
      flaw: { subscription: subscriber.name, runs, how: pick('throws', 'throws', 'publishes') },
    };
  };
  const itemOf = (id: string, atMs: number): Item => {
    const topic = pick<TopicName>('orders', 'orders', 'orders', 'refunds');
    const region = pick<Region>('eu', 'us');
    const stream = isBelow(0.75) ? `${topic}-${pick(0, 0, 0, 1)}` : undefined;
    const replyOf = (index: number): Item =>
      withDerivedStream(stream, {
        id: `${id}/${index + 1}`,
        topic: 'parcels',
        region,
        replies: [],
        ...flawIn('parcels'),
        ...(isBelow(0.6) && { stream: `parcels-of-${stream ?? 'all'}` }),
        ...(isBelow(0.2) && { delayMs: below(2 * minute) }),
      });
    return {
      id,
      topic,
      region,
      ...flawIn(topic),
      ...(stream !== undefined && { stream }),
      ...(isBelow(0.2) && { dueMs: atMs + below(2 * minute) }),
      replies: topic === 'orders' && isBelow(0.35) ? some(1, 2, replyOf) : [],
    };
  };
  return some(2, 4, (index): Publishing => {
    const id = 'abcd'.charAt(index);
    const atMs = below(troubledMs);
    return {
      id,
      atMs,
      items: some(1, 3, (place) => itemOf(`${id}${place + 1}`, atMs)),
      calls: pick('list', 'in turn', 'at once'),
      transaction: pick(
        'none',
        'none',
        'none',
        'committed',
        'committed',
        'committed',
        'rolled back',
      ),
      by: pick('app', 'app', 'app', 'app that flushes', 'job that flushes', 'job that closes'),
      reusesKey: isBelow(0.15),
    };
  });
}

export const topicOfStream = (plan: Plan, stream: string | undefined): TopicName | undefined =>
  stream === undefined ? undefined : itemsOf(plan).find((item) => item.stream === stream)?.topic;
