import { type Choices, choicesOf, type TroubledPlan, troublesOf } from '../../engine/fault-plan.ts';
import { minute } from '../basic/plan.ts';

/**
 * The version that the workers run. `partial` repairs some faults of `bad`, and adds new faults.
 */
export type Version = 'first' | 'bad' | 'partial' | 'fixed';

/** How some versions fail on a message. `declines`: the handler returns a dead letter. */
export interface Flaw {
  readonly kind: 'throws' | 'schema' | 'declines';
  readonly versions: readonly Version[];
}

/** A message. Its body is its id in JSON. */
export interface Item {
  readonly id: string;
  readonly atMs: number;
  /** The message's id, or the id of an earlier message with which it conflicts. */
  readonly key: string;
  readonly stream?: string;
  readonly orderingKey?: string;
  readonly flaw?: Flaw;
}

export const commandKinds = [
  'skip',
  'resume',
  'retryNow',
  'retry',
  'discard',
  'import',
  'redrive',
  'replay',
  'replayStream',
  'cancelReplay',
  'pause',
  'unpause',
  'erase',
] as const;
export type CommandKind = (typeof commandKinds)[number];

/**
 * A planned command. It begins at `atMs`, even if others are running, and chooses its target then.
 */
export interface Act {
  readonly name: string;
  readonly kind: CommandKind;
  readonly atMs: number;
  /** The target stream. Without it, the stream is chosen at random. */
  readonly stream?: string;
}

export interface Deployment {
  readonly version: Version;
  readonly atMs: number;
  /** For this long, no worker runs, and every push is rejected. */
  readonly downMs: number;
}

export interface Setup {
  readonly delivery: 'pull' | 'push';
  readonly transaction: boolean;
  readonly onPoison: 'block' | 'retry' | 'deadLetter';
  readonly attempts: number;
  /** The back-off of the `retry` option. Without that option, the default applies. */
  readonly backOffMs: number | undefined;
  /** The limit of the subscription's dead-letter policy. */
  readonly maxDeliveryAttempts: number | undefined;
  readonly leaseMs: number;
  /** The chance that a command's process is killed. */
  readonly killedCommands: number;
  readonly deployments: readonly Deployment[];
  /** From this time on, the operator follows the advice of the diagnosis. */
  readonly advisedFromMs: number;
}

export interface Plan extends TroubledPlan {
  readonly setup: Setup;
  readonly items: readonly Item[];
  readonly acts: readonly Act[];
}

const badAtMs = 30_000;
const fixedAtMs = 6 * minute;

function itemsOf({ some, pick, below, isBelow }: Choices): Item[] {
  const kindOfFlaws = pick<Flaw['kind'] | undefined>('throws', 'schema', undefined, undefined);
  const flawOf = (): Flaw => ({
    kind: kindOfFlaws ?? pick('throws', 'throws', 'schema', 'declines'),
    versions: pick<Flaw['versions']>(['bad'], ['bad'], ['bad', 'partial'], ['partial']),
  });
  const items: Item[] = [];
  const bursts = [below(15_000), badAtMs + below(minute), 2 * minute + below(6 * minute)];
  for (const [burst, fromMs] of bursts.entries()) {
    const stepMs = pick(20, 500, 5_000);
    some(burst === 1 ? 3 : 1, burst === 1 ? 6 : 3, (index) => {
      const id = `${'abc'.charAt(burst)}${index + 1}`;
      const order = pick<Pick<Item, 'stream' | 'orderingKey'>>(
        {},
        {},
        { orderingKey: 'k' },
        { stream: 's' },
        { stream: 's' },
        { stream: 't' },
      );
      // Only messages without a stream reuse keys, because a stream's publisher rejects a reused
      // key.
      const others = order.stream ? [] : items.filter(({ stream }) => !stream);
      const { key = id } = (isBelow(0.15) && others[below(others.length)]) || {};
      const flaw = isBelow(burst === 1 ? 0.6 : 0.3) && { flaw: flawOf() };
      items.push({ id, key, atMs: fromMs + index * stepMs, ...order, ...flaw });
    });
  }
  return items;
}

/** Commands come in clusters, so that they overlap. The late ones follow the end of a replay. */
function actsOf(
  { some, pick, below, isBelow }: Choices,
  { deployments }: Pick<Setup, 'deployments'>,
): Act[] {
  const acts = some(2, 4, () => {
    const { atMs: deployedAtMs = 0 } = deployments[1 + below(deployments.length - 1)] ?? {};
    const fromMs = pick(
      minute + below(5 * minute),
      deployedAtMs,
      fixedAtMs + below(3 * minute),
      isBelow(0.5) ? 22 * minute : fixedAtMs + minute,
    );
    const spreadMs = pick(300, 20_000, minute);
    return some(1, 4, () => ({
      kind: pick(...commandKinds, 'retry', 'retry', 'redrive', 'replay', 'replay', 'skip'),
      atMs: fromMs + below(spreadMs),
    }));
  }).flat();
  const unpauses = acts
    .filter(({ kind }) => kind === 'pause' && isBelow(0.7))
    .map(({ atMs }) => ({ kind: 'unpause' as const, atMs: atMs + below(3 * minute) }));
  return [...acts, ...unpauses]
    .toSorted((a, b) => a.atMs - b.atMs)
    .map((act, index) => ({ ...act, name: `${act.kind}-${index + 1}` }));
}

/** A series of commands for one stream or message, which random choice would rarely produce. */
function sequenceOf({ pick, below }: Choices, items: readonly Item[]): Act[] {
  const flawed = items.filter(({ flaw }) => flaw?.versions.includes('bad'));
  const { stream = 's' } = flawed.find((item) => item.stream) ?? {};
  const failsAtMs = flawed.find((item) => !item.stream && item.atMs > badAtMs)?.atMs ?? minute;
  const kinds = pick<readonly CommandKind[]>(
    ['skip', 'retry', 'replayStream'],
    ['skip', 'replayStream', 'retry'],
    ['skip', 'replayStream', 'redrive'],
    ['skip', 'replay', 'discard', 'resume'],
    ['skip', 'redrive', 'replay'],
    ['pause', 'skip', 'replay', 'retry', 'unpause'],
  );
  const [fromMs, stepMs] = [pick(3, 7, 7) * minute, pick(1_000, 5_000, 30_000)];
  return [
    { name: 'retryNow-0', kind: 'retryNow', atMs: failsAtMs + below(20_000) },
    ...kinds.map((kind, index) => ({
      name: `${kind}-of-${stream}`,
      kind,
      stream,
      atMs: fromMs + index * stepMs,
    })),
  ];
}

export function planOf(seed: number): Plan {
  const { some, pick, isBelow, below } = choicesOf(seed, 'setup');
  const deploy = (version: Version, atMs: number): Deployment => ({
    version,
    atMs,
    downMs: version === 'bad' ? 0 : pick(0, 0, 45_000),
  });
  const deployments = [
    deploy('bad', badAtMs),
    ...(isBelow(0.6) ? [deploy('partial', 2 * minute + below(2 * minute))] : []),
    deploy('fixed', fixedAtMs),
  ];
  const items = itemsOf(choicesOf(seed, 'items'));
  const sequence = seed % 4 === 0 ? sequenceOf(choicesOf(seed, 'sequence'), items) : [];
  // Earlier random commands would leave no work for the series of commands.
  const random = actsOf(choicesOf(seed, 'acts'), { deployments }).filter(({ atMs }) =>
    sequence.every((act) => act.atMs < atMs),
  );
  const acts = isBelow(0.2) ? [] : [...sequence, ...random];
  const troubledMs = 10 * minute;
  const troubles = troublesOf(
    choicesOf(seed, 'troubles'),
    some(1, 2, (place) => place),
    troubledMs,
  );
  // Half of the disasters strike within seconds of a command.
  const disasters = troubles.disasters.map((one) => {
    const act = acts[below(acts.length)];
    return act && isBelow(0.5) ? { ...one, atMs: act.atMs - 2_000 + below(20_000) } : one;
  });
  return {
    seed,
    troubledMs,
    spared: [],
    ...troubles,
    disasters,
    acts,
    items,
    setup: {
      delivery: pick('pull', 'pull', 'push'),
      transaction: isBelow(0.8),
      onPoison: pick('block', 'block', 'retry', 'deadLetter'),
      attempts: pick(2, 3),
      backOffMs: pick(1_000, 1_000, 40_000, undefined),
      maxDeliveryAttempts: pick(undefined, undefined, 5),
      leaseMs: pick(10_000, 60_000),
      killedCommands: pick(0, 0.3, 0.5),
      deployments,
      advisedFromMs:
        acts.length === 0
          ? pick(2 * minute, fixedAtMs)
          : Math.max(fixedAtMs, ...acts.map(({ atMs }) => atMs)) + below(2 * minute),
    },
  };
}
