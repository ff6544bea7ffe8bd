import type { ParkReason } from '../../../../src/shared/fifo/store.ts';
import { byDelivery } from '../../checks/exactly-once.ts';
import type { Machine } from '../../engine/machine.ts';
import { startMs } from '../basic/plan.ts';
import type { Item, Plan, Subscriber } from './plan.ts';

/** A message in one subscription. */
export type Delivery = { readonly subscriber: Subscriber; readonly id: string };

/** One message in a call of a handler. Times count from the start of the run. */
export type Run = Delivery & {
  /** The short name of the subscription that the message names. */
  readonly source: string;
  readonly stream: string | undefined;
  readonly seq: number;
  readonly attempt: number;
  readonly signal: AbortSignal;
  readonly machine: Machine;
  readonly beganAtMs: number;
  /**
   * When the run's transaction began, if there is one. The handler may be called much later, for
   * example under a rate limit.
   */
  readonly transactionAtMs: number | undefined;
  /** Whether the run has a transaction that its process has rolled back. */
  readonly isRolledBack: () => boolean;
  /** All runs of the same handler call, in batch order. */
  readonly call: readonly Run[];
  /** `split`: its batch failed. `waits`: its call returned `retry`, which is due at `untilMs`. */
  end?: 'returned' | 'failed' | 'split' | 'waits' | 'deadLetter' | 'interrupted' | 'crashed';
  /**
   * Set if the run reached its timeout. It then ends as `failed` or `split`, whatever the handler
   * does later.
   */
  timedOut?: { readonly isAborted: boolean };
  /** The handler returned, but made a write that fails its commit. */
  hasBadWrite?: true;
  /** The handler could not read its message. */
  isUnreadable?: true;
  endedAtMs?: number;
  untilMs?: number;
};

/**
 * Whether `close` has rolled back the transaction of a handler that ignored its signal. Such a run
 * has no end, but did not crash. Each release has its own class of the error.
 */
export const wasAbandoned = ({ end, signal, isRolledBack }: Run): boolean =>
  end === undefined && isRolledBack() && signal.reason?.constructor.name === 'ShutdownError';

/** A run that had its effect: outside the database, or in a transaction that committed. */
export type Effect = Run & { readonly atMs: number };

export type Letter = {
  readonly subscription: string;
  readonly id: string;
  readonly reason: string;
  readonly atMs: number;
};

/** A message that has blocked its stream. */
export type Block = Delivery & {
  readonly stream: string;
  readonly atMs: number;
  resumedAtMs?: number;
};

export const parkingFaults = ['kill', 'freeze', 'lost response'] as const;

export type Parking = {
  readonly id: string;
  readonly reason: ParkReason;
  /** The fault that was injected directly after the write. */
  readonly fault: (typeof parkingFaults)[number] | undefined;
  readonly machine: Machine;
  readonly atMs: number;
};

export type Seen = {
  /** The messages whose publish was confirmed to the publisher, by id. */
  readonly accepted: Map<string, Item>;
  readonly runs: Run[];
  /** In the order in which they happened. */
  readonly effects: Effect[];
  /**
   * The runs that killed their process. The other messages of their batches also end as `crashed`.
   */
  readonly crashes: Run[];
  readonly machines: Machine[];
  readonly paused: { readonly machine: Machine; readonly fromMs: number; untilMs: number }[];
  /** When each process called `close`. */
  readonly closing: { readonly machine: Machine; readonly atMs: number }[];
  readonly parkings: Parking[];
  readonly blocks: Block[];
  /** Messages whose effect has committed without the record that they are done. */
  readonly unrecorded: Delivery[];
};

export const nothingSeen = (): Seen => ({
  accepted: new Map(),
  runs: [],
  effects: [],
  crashes: [],
  machines: [],
  paused: [],
  closing: [],
  parkings: [],
  blocks: [],
  unrecorded: [],
});

export type Outcome = Seen & {
  readonly plan: Plan;
  /** The ids of the topic's messages in publish order, including duplicates. */
  readonly published: readonly string[];
  /** By id, when the first copy of each message reached the topic. */
  readonly publishedAtMs: ReadonlyMap<string, number>;
  readonly letters: readonly Letter[];
  /** How much later than a timer the request that starts a run's retry may arrive. */
  readonly wakeDelayMs?: (run: Run) => number;
  /** Nothing would run a stored retry in time, so a failed message waits in Pub/Sub. */
  readonly nacksFailures?: boolean;
  readonly left: Readonly<Record<string, number>>;
  readonly misfortunes: readonly string[];
  readonly story: readonly string[];
};

export const isOf =
  ({ id, subscriber }: Delivery) =>
  (other: Delivery): boolean =>
    other.id === id && other.subscriber === subscriber;

export const deliveriesIn = ({ plan }: Outcome): (Delivery & { readonly item: Item })[] =>
  plan.setup.subscribers.flatMap((subscriber) =>
    plan.items.map((item) => ({ id: item.id, subscriber, item })),
  );

export const letterOf = ({ letters }: Outcome, { id, subscriber }: Delivery): Letter | undefined =>
  letters.find((letter) => letter.id === id && letter.subscription === subscriber.name);

/** Each handler run with the given kind of end, paired with the next run of its message. */
export const followedIn = (
  { runs }: Outcome,
  end: Run['end'],
): { readonly run: Run; readonly next: Run }[] =>
  byDelivery(runs).flatMap((same) =>
    same.flatMap((run) => {
      const next = same.find((other) => other !== run && other.beganAtMs >= (run.endedAtMs ?? 0));
      return run.end === end && next ? [{ run, next }] : [];
    }),
  );

/** When a message first had its effect or became a dead letter. */
export const finishedAtMs = (outcome: Outcome, delivery: Delivery): number =>
  Math.min(
    outcome.effects.find(isOf(delivery))?.atMs ?? Number.POSITIVE_INFINITY,
    letterOf(outcome, delivery)?.atMs ?? Number.POSITIVE_INFINITY,
  );

/** Whether a machine was stopped in a span of time, or one of its calls failed or was slow. */
export const wasTroubled = (
  { stops, badCalls }: Machine,
  fromMs: number,
  untilMs: number,
): boolean =>
  [...stops, ...badCalls.map(({ atMs }) => atMs)].some(
    (atMs) => atMs - startMs >= fromMs && atMs - startMs <= untilMs,
  );

/** The end of the latest fault, restart or pause that had begun by this time. */
export function lastFaultEndMs({ plan, machines, paused }: Outcome, byMs: number): number {
  const spans = [
    ...plan.disasters.map(({ atMs, forMs }) => [atMs, atMs + forMs]),
    ...paused.map(({ fromMs, untilMs }) => [fromMs, untilMs]),
    ...machines
      .flatMap(({ stops, thaws, badCalls }) => [
        ...stops.map((atMs) => [atMs, Math.max(atMs, ...thaws)]),
        ...badCalls.map(({ atMs, arrivesAtMs }) => [atMs, arrivesAtMs]),
      ])
      .map((span) => span.map((ms) => ms - startMs)),
  ];
  const ends = spans.map(([fromMs = 0, untilMs = 0]) => (fromMs <= byMs ? untilMs : -Infinity));
  return Math.max(...ends);
}
