import type { EraseTarget } from '../../../../src/operator/erase/decide-selection.ts';
import {
  type Choices,
  choicesOf,
  hasNoCopies,
  type TroubledPlan,
  troublesOf,
} from '../../engine/fault-plan.ts';
import { earlierReleases } from '../../toolkit/released-versions.ts';
import { minute } from '../basic/plan.ts';

export const subscriptionName = 'crm';

/** A message. Its id is also its body, and by default its key. */
export type Item = {
  readonly id: string;
  readonly atMs: number;
  readonly key?: string;
  readonly stream?: string;
  readonly delayMs?: number;
  readonly orderingKey?: string;
  /** Pub/Sub delivers the message this much later than others. */
  readonly lateMs?: number;
  /** In a replay, Pub/Sub delivers the message this much later than the previous such message. */
  readonly replayGapMs?: number;
  /** The topic rejects the message permanently. */
  readonly isRejected?: true;
  /**
   * The handler makes the message a dead letter, until an operator has discarded that dead letter.
   */
  readonly isDeclined?: true;
  /** The operator publishes the message, in the act `publish`. */
  readonly isByOperator?: true;
};

/** The steps that remove a second consumer of the topic, and then use its name again. */
export type RemovalAct =
  | { readonly kind: 'removeInUse' }
  /** `isRedelivered`: the other consumer gets all of its messages again too. */
  | { readonly kind: 'reuse'; readonly isRedelivered: boolean }
  | { readonly kind: 'retire'; readonly isPaused: boolean; readonly isKilled: boolean }
  | { readonly kind: 'remove'; readonly force: boolean };

/** A step of the operator. The step begins at `atMs`, or when the previous step is done. */
export type Act = { readonly atMs: number } & (
  | { readonly kind: 'pause' | 'resume' }
  | { readonly kind: 'purge' | 'skipLost' }
  | { readonly kind: 'replay'; readonly fromMs: number }
  | { readonly kind: 'cancelReplay' | 'seek' | 'discard' | 'publish' }
  | { readonly kind: 'erase'; readonly target: EraseTarget }
  | RemovalAct
  /** From this time on, the operator unblocks every stream that becomes blocked. */
  | { readonly kind: 'unblock'; readonly by: 'resume' | 'resumeAll' | 'skipAll' }
);

export type Setup = {
  readonly aim: 'outage' | 'pause' | 'purge' | 'replay' | 'removal' | 'erasure' | 'backlog';
  readonly delivery: 'pull' | 'push';
  readonly transaction: boolean;
  readonly concurrency: number | undefined;
  readonly onPoison: 'block' | 'retry';
  readonly maxAttempts: number;
  /** The limit of the subscription's dead-letter policy. */
  readonly maxDeliveryAttempts: number | undefined;
  readonly leaseMs: number;
  readonly storeTimeoutMs: number;
  /** Pub/Sub has retained the acked messages from this time on. */
  readonly retainedFromMs: number;
  /** Whether each run sends a message, under the same key but with other data. */
  readonly sends: boolean;
  /** Between these times every handler fails. */
  readonly downFromMs: number;
  readonly downUntilMs: number;
  /** The chance that a command's process is killed. The operator then repeats the command. */
  readonly killedCommands: number;
  /**
   * The length of an outage after the seek. An idle receiver then fails to read the replay, but
   * reaches the database later during the same push.
   */
  readonly outageAfterSeekMs: number;
  readonly onOutage?: 'open';
  /** A listener reports the replay only after the first replayed message has arrived. */
  readonly hasLateListeners?: boolean;
  readonly acts: readonly Act[];
};

export type Plan = TroubledPlan & { readonly setup: Setup; readonly items: readonly Item[] };

/** `busyAtMs`: when bursts of messages begin. `more`: further messages. */
type Incident = Pick<Setup, 'aim' | 'acts'> &
  Partial<Pick<Setup, 'downFromMs' | 'downUntilMs' | 'retainedFromMs'>> & {
    readonly busyAtMs: readonly number[];
    readonly more?: readonly Item[];
  };

const troubledMs = 4 * minute;

function outage({ below, pick, isBelow }: Choices): Incident {
  const downUntilMs = (8 + below(20)) * minute;
  const target = pick<EraseTarget>({ stream: 's' }, { key: 'a1' }, { key: 'b2' });
  const erase: Act = { kind: 'erase', atMs: downUntilMs, target };
  const by = pick('resume', 'resumeAll', 'resumeAll', 'skipAll');
  const unblock: Act = { kind: 'unblock', atMs: downUntilMs + below(minute), by };
  return {
    aim: 'outage',
    downUntilMs,
    busyAtMs: [below(minute), below(3 * minute), downUntilMs + below(minute)],
    acts: [...(isBelow(0.3) ? [erase] : []), ...(isBelow(0.65) ? [unblock] : [])],
  };
}

function pause({ below, pick }: Choices): Incident {
  const atMs = minute + below(minute);
  const untilMs = atMs + pick(30_000, 5 * minute, 20 * minute);
  return {
    aim: 'pause',
    busyAtMs: [atMs - below(8_000), atMs + below(minute), untilMs - below(20_000)],
    acts: [
      { kind: 'pause', atMs },
      { kind: 'resume', atMs: untilMs },
    ],
  };
}

/** Some runs skip lost messages although none is lost, and some purge during a pause. */
function purge({ below, pick, isBelow }: Choices): Incident {
  const atMs = 2 * minute;
  const acts: Act[] = [
    ...(isBelow(0.6) ? [{ kind: 'purge', atMs } as const] : []),
    { kind: 'skipLost', atMs: atMs + below(pick(1_000, 20_000)) },
  ];
  const resumeAtMs = atMs + pick(minute, 6 * minute);
  const incident: Incident = {
    aim: 'purge',
    busyAtMs: [below(minute), atMs - 5_000 - below(15_000), atMs + below(pick(1, 8) * minute)],
    acts: isBelow(0.5)
      ? acts
      : [
          { kind: 'pause', atMs: atMs - below(pick(5_000, 40_000)) },
          ...acts,
          { kind: 'resume', atMs: resumeAtMs },
        ],
  };
  // The missing message arrives shortly after the pause.
  const withGap: Item[] = [
    { id: 'i1', atMs: minute, stream: 'x', lateMs: resumeAtMs - 30_000 },
    { id: 'i2', atMs: minute + 5_000, stream: 'x' },
  ];
  return incident.acts === acts ? incident : { ...incident, more: pick([], withGap) };
}

function replay({ below, pick, isBelow }: Choices): Incident {
  const atMs = 3 * minute;
  const act: Act = { kind: 'replay', atMs, fromMs: pick(0, minute, 100_000) };
  const acts: Act[] = [
    act,
    ...(isBelow(0.2) ? [{ kind: 'cancelReplay', atMs: atMs + below(30_000) } as const] : []),
  ];
  const isPaused = isBelow(0.4);
  const resume: Act = { kind: 'resume', atMs: atMs + pick(1, 1, 20) * minute };
  const delayed: Item[] = [
    { id: 'e1', atMs: 5_000, stream: 'w', delayMs: 2 * minute },
    { id: 'e2', atMs: pick(20_000, 150_000, 5 * minute), stream: 'w' },
  ];
  const withGap: Item[] = [
    { id: 'i1', atMs: 2 * minute, stream: 'x' },
    { id: 'i2', atMs, stream: 'x', lateMs: 20 * minute },
    { id: 'i3', atMs: atMs + 5_000, stream: 'x' },
  ];
  // Replaying these messages takes longer than workers wait for a first message.
  const trickle = [1, 2, 3].map((n) => ({
    id: `f${n}`,
    atMs: 2 * minute,
    replayGapMs: 7 * minute,
  }));
  return {
    aim: 'replay',
    busyAtMs: [below(50_000), minute + below(minute), atMs - 10_000 + below(40_000)],
    acts: isPaused ? [{ kind: 'pause', atMs: atMs - 20_000 }, ...acts, resume] : acts,
    // The failures leave stored retries and parked messages.
    ...(isPaused && isBelow(0.6) && { downFromMs: 90_000, downUntilMs: atMs }),
    ...(isBelow(0.25) && { retainedFromMs: pick(90_000, atMs) }),
    more:
      acts.length > 1
        ? backlogBefore({ atMs: 110_000 }).map(({ lateMs: _, ...item }) => item)
        : pick([], withGap, delayed, trickle),
  };
}

/** Pub/Sub redelivers what an operator has discarded and erased, and the names are used again. */
function erasure({ below, pick }: Choices): Incident {
  const atMs = 8 * minute;
  const target = pick<EraseTarget>({ stream: 's' }, { key: 'a1' }, { key: 'g1' });
  return {
    aim: 'erasure',
    busyAtMs: [below(minute), minute + below(minute)],
    acts: [
      { kind: 'erase', atMs, target },
      { kind: 'discard', atMs },
      { kind: 'publish', atMs },
      pick<Act>({ kind: 'seek', atMs: atMs + below(minute) }, { kind: 'replay', atMs, fromMs: 0 }),
    ],
    more: [
      { id: 'g1', atMs: below(minute), isDeclined: true },
      { id: 'g2', atMs: below(minute), isDeclined: true },
      { id: 'g3', atMs: minute, stream: 't', isDeclined: true },
      { id: 'h1', atMs, key: 'g1', isByOperator: true },
      { id: 'h2', atMs, stream: 's', isByOperator: true },
    ],
  };
}

/** By this time, every fault and its effects are over. */
export const healthyAtMs = 15 * minute;

/** One stream has a backlog during the faults, and another while healthy messages arrive. */
function backlog({ below, pick }: Choices): Incident {
  const burst = (stream: string, length: number, atMs: number, lateMs: number) =>
    Array.from({ length }, (_, index) => ({
      id: `${stream}${index + 1}`,
      stream,
      atMs: atMs + index * 100,
      ...(index === 0 && { lateMs }),
    }));
  const healthy = [1, 2, 3, 4, 5, 6].map((n) => ({
    id: `p${n}`,
    atMs: healthyAtMs + 12_000 + n * 2_000,
    ...(n % 2 === 0 && { stream: `p${n}` }),
  }));
  return {
    aim: 'backlog',
    acts: [],
    busyAtMs: [below(minute)],
    more: [
      ...burst('v', 125, below(minute), pick(0, 10_000)),
      ...burst('w', 50, healthyAtMs, 12_000),
      ...healthy,
    ],
  };
}

/** During the removal, the remaining consumer is busy and has parked messages. */
function removal({ below, isBelow }: Choices): Incident {
  const force = isBelow(0.5);
  const atMs = (force ? 8 : 21) * minute;
  return {
    aim: 'removal',
    busyAtMs: [below(minute), minute + below(minute), atMs - below(20_000)],
    acts: [
      { kind: 'removeInUse', atMs: minute + below(2 * minute) },
      { kind: 'retire', atMs: 4 * minute, isPaused: isBelow(0.5), isKilled: isBelow(0.5) },
      { kind: 'remove', atMs, force },
      { kind: 'reuse', atMs: atMs + below(2 * minute), isRedelivered: isBelow(0.5) },
    ],
    more: backlogBefore({ atMs: atMs + 30_000 }).slice(0, 3),
  };
}

/**
 * A long stream whose first message arrives just before a command, so that the command occurs while
 * the stream is running.
 */
const backlogBefore = ({ atMs }: Pick<Act, 'atMs'>): Item[] =>
  Array.from({ length: 24 }, (_, index) => ({
    id: `d${index + 1}`,
    atMs: atMs - minute + index * 200,
    stream: 'v',
    ...(index === 0 && { lateMs: minute - 2_000 }),
  }));

function itemsOf(choices: Choices, { aim, acts: [first], busyAtMs, more }: Incident): Item[] {
  const { some, pick, below, isBelow } = choices;
  if (first && (aim === 'pause' || aim === 'replay') && isBelow(0.15))
    return more?.some(({ stream }) => stream === 'v') ? [] : backlogBefore(first);
  const hasKeys = aim === 'pause' && isBelow(0.4);
  return busyAtMs.flatMap((atMs, burst) => {
    const stepMs = pick(20, 500, 3_000);
    return some(2, 6, (index): Item => {
      const item = { id: `${'abc'.charAt(burst)}${index + 1}`, atMs: atMs + index * stepMs };
      if (aim !== 'outage' && isBelow(0.3)) return item;
      if (hasKeys) return { ...item, orderingKey: pick('k', 'k', 'l') };
      return {
        ...item,
        stream: pick('s', 's', 't', 'u'),
        ...(aim !== 'outage' &&
          isBelow(0.25) && { lateMs: below(pick(20_000, aim === 'replay' ? 5 * minute : minute)) }),
        ...(aim === 'outage' && isBelow(0.15) && { isRejected: true }),
      };
    });
  });
}

export function planOf(seed: number, chosen?: (choices: Choices) => Incident): Plan {
  const { some, pick, isBelow, below } = choicesOf(seed, 'setup');
  const drawn = pick(outage, pause, purge, replay, replay, erasure);
  const incident = (chosen ?? (seed % 8 === 2 ? removal : seed % 16 === 5 ? backlog : drawn))(
    choicesOf(seed, 'incident'),
  );
  const { aim, acts, downFromMs = 0, downUntilMs = 0, retainedFromMs = 0 } = incident;
  const delivery = pick('pull', 'push');
  // This scenario's queue calls only receivers, and no release service.
  const more = incident.more?.filter(({ delayMs }) => !delayMs || delivery === 'pull') ?? [];
  const places = some(2, 3, (place) => place);
  const troubles = troublesOf(choicesOf(seed, 'troubles'), places, troubledMs);
  // Half of the disasters strike within seconds of a command.
  const disasters = troubles.disasters.map((one) => {
    const act = acts[below(acts.length)];
    return act && isBelow(0.5) ? { ...one, atMs: act.atMs - 2_000 + below(20_000) } : one;
  });
  const troubled = { seed, troubledMs, spared: [], ...troubles, disasters };
  const leaseMs = pick(10_000, 60_000);
  return {
    ...troubled,
    items: [...itemsOf(choicesOf(seed, 'items'), incident), ...more],
    setup: {
      aim,
      acts,
      downUntilMs,
      downFromMs,
      retainedFromMs,
      sends: aim === 'replay' && isBelow(0.5),
      delivery,
      transaction: isBelow(0.5),
      concurrency: aim === 'backlog' ? pick(1, 1, 2) : pick(undefined, undefined, 1),
      onPoison: acts.some(({ kind }) => kind === 'unblock') ? 'block' : 'retry',
      maxAttempts: aim === 'outage' ? 3 : 20,
      // Faults use delivery attempts too.
      maxDeliveryAttempts:
        aim === 'pause' && isBelow(0.7) ? (hasNoCopies(troubled) ? 10 : 30) : undefined,
      leaseMs,
      storeTimeoutMs: leaseMs === 60_000 ? pick(1_000, 10_000) : 1_000,
      killedCommands: pick(0, 0.5, 0.7),
      outageAfterSeekMs:
        disasters.length > 0 && delivery === 'push' && seed % 4 === 0 ? 30 + below(60) : 0,
    },
  };
}

/** The workers of an earlier release leave their data, and are replaced before the first command. */
export function upgradePlanOf(seed: number): Plan {
  const { pick } = choicesOf(seed, 'upgrade');
  const ofReplay = { incident: replay, untilMs: 149_000 };
  const { incident, untilMs } = pick(
    ofReplay,
    ofReplay,
    { incident: erasure, untilMs: 7 * minute },
    { incident: backlog, untilMs: 10 * minute },
  );
  return { ...planOf(seed, incident), earlier: { release: pick(...earlierReleases), untilMs } };
}
