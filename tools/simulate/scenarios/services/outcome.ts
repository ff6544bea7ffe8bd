import type { Machine } from '../../engine/machine.ts';
import type { Item, Plan, Subscriber } from './plan.ts';

// Times count from the start of the run.

/**
 * A sequence number, as the publisher's database committed it. After a restore, an item can be
 * numbered again.
 */
export type Numbering = {
  readonly item: Item;
  readonly key: string;
  /** The messages that are ordered together: one stream on one topic, from one unwiped database. */
  readonly line: string;
  /** The name of the stream's counter. */
  readonly stream: string;
  readonly epoch: number;
  readonly seq: number;
  readonly atMs: number;
  /** When its publisher prepared the commit, by the publisher's clock. */
  readonly stampedAtMs: number;
  /** Whether a restore or a wipe has removed the numbering from the database. */
  isRolledBack: boolean;
  /** Each time that the message, or its tombstone, reached the topic. */
  readonly publications: {
    readonly atMs: number;
    /** When its publisher sent the call, if that call failed or was slow. Otherwise `atMs`. */
    readonly sentAtMs: number;
    readonly isTombstone: boolean;
    readonly takenBy: ReadonlySet<string>;
  }[];
};

/** A handler's work on one message. */
export type Effect = {
  readonly id: string;
  readonly subscriber: Subscriber;
  readonly epoch: number;
  readonly seq: number;
  readonly machine: Machine;
  readonly beganAtMs: number;
  readonly atMs: number;
};

export type Letter = {
  readonly id: string;
  readonly subscription: string;
  readonly reason: string;
  readonly atMs: number;
};

export type Command = {
  readonly action: 'retry' | 'skip' | 'reset';
  /**
   * `advice`: the diagnosis recommends it. Otherwise the operator knows that the message will never
   * arrive, because a restore has `erased` it or it `predates` the subscription.
   */
  readonly reason: 'advice' | 'erased' | 'predates';
  readonly subscription: string;
  readonly stream: string;
  readonly epoch: number | undefined;
  readonly seq: number;
  readonly atMs: number;
};

/** A deleted counter or cursor, with the messages of its stream that were unfinished then. */
export type Expiry = {
  readonly kind: 'counter' | 'cursor';
  readonly name: string;
  readonly atMs: number;
  readonly unfinished: readonly string[];
};

export const nothingSeen = () => ({
  machines: [] as Machine[],
  accepted: new Set<string>(),
  numberings: [] as Numbering[],
  /** Excludes the effects that a restore of the subscriber's database has undone. */
  effects: [] as Effect[],
  undone: [] as Effect[],
  letters: [] as Letter[],
  commands: [] as Command[],
  expiries: [] as Expiry[],
  cancelled: new Set<string>(),
  rescheduled: new Set<string>(),
  /** The messages that have taken the key of a rolled-back message. */
  withReusedKey: new Set<string>(),
  /** The delayed messages that are dead letters of their publisher, because their entry is gone. */
  withoutEntry: new Set<string>(),
  /** When the first `subscribe` of each subscription resolved. */
  subscribedAtMs: new Map<string, number>(),
  /** The names under which messages were parked. */
  parkedUnder: new Set<string>(),
  /** When the operator confirmed the restore. */
  confirmedAtMs: [] as number[],
  counts: { diagnoses: 0, finishedItems: 0 },
});
export type Seen = ReturnType<typeof nothingSeen>;

export type Outcome = Seen & {
  readonly plan: Plan;
  readonly story: readonly string[];
  readonly misfortunes: readonly string[];
  /** What is unfinished at the end, by kind. */
  readonly left: Readonly<Record<string, number>>;
  /** The counters and cursors that remain after every stream has been idle for weeks. */
  readonly unexpired: readonly string[] | undefined;
};
