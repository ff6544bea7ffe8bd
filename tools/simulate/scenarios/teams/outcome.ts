import type { Diagnosis } from '../../../../src/shared/core/diagnosis.ts';
import type { Wait } from '../../checks/releases.ts';
import type { Machine } from '../../engine/machine.ts';
import type { CreatedTask } from '../../fakes/cloud-tasks.ts';
import type { ServiceName } from './names.ts';
import type { Item, Plan, Publishing, Subscriber } from './plan.ts';

/** A call of a handler. Times count from the start of the run. */
export type Run = {
  readonly subscriber: Subscriber;
  /** The body of its message. */
  readonly id: string;
  readonly stream: string | undefined;
  readonly seq: number;
  readonly machine: Machine;
  readonly signal: AbortSignal;
  readonly beganAtMs: number;
  /** Which retry of the message's dead letter this run is, or 0 for a normal delivery. */
  readonly retry: number;
  /** The keys of the replies that it has published or sent. */
  readonly replyKeys: string[];
  end?: 'returned' | 'failed' | 'interrupted';
};

/** A run that had its effect: outside the database, or in a transaction that committed. */
export type Effect = Run & { readonly atMs: number };

/** A message in a topic. Tombstones are left out. */
export type Publication = {
  readonly id: string;
  readonly topic: string;
  readonly attributes: Readonly<Record<string, string>>;
  readonly stream: string | undefined;
  readonly seq: number;
  readonly atMs: number;
  /** The short names of the subscriptions that received the message. */
  readonly takenBy: readonly string[];
};

/** A `flush` or `close` that has resolved. */
export type Finish = {
  readonly call: 'flush' | 'close';
  readonly machine: Machine;
  /**
   * `owed` has the keys that the process had committed before the call. `unfinished` has those that
   * were neither in a topic nor in a task afterwards.
   */
  readonly owed: readonly string[];
  readonly unfinished: readonly string[];
  /** Whether the call warned that it leaves messages to other processes. */
  readonly hasWarned: boolean;
};

/** What a process did after its `close` had resolved. */
export type Closed = {
  readonly machine: Machine;
  readonly wasSubscribing: boolean;
  readonly wasHandling: boolean;
  /** Messages whose handler still ran, with a signal that had not aborted, or began later. */
  readonly running: readonly string[];
  readonly stillPulls: boolean;
};

/** A stored dead letter that an operator has listed, and what the operator asked for. */
export type Letter = {
  readonly subscription: string;
  readonly id: string;
  readonly reason: string;
  readonly action: 'retry' | 'discard';
  readonly atMs: number;
  isConfirmed: boolean;
};

/** An operator's command on a stream that was blocked. */
export type Unblocking = {
  readonly kind: 'skip' | 'resume';
  readonly consumer: string;
  readonly stream: string;
  readonly seq: number;
  readonly atMs: number;
  answer?: string;
  answeredAtMs?: number;
};

/**
 * A diagnosis of a stream, or of a message if `id` is set, with the state of the handler runs at
 * that moment.
 */
export type Look = {
  readonly subscriber: Subscriber;
  readonly stream?: string | undefined;
  readonly id?: string;
  readonly key?: string | undefined;
  readonly diagnosis: Diagnosis;
  readonly atMs: number;
  readonly runs: readonly (Run & { readonly isStopped: boolean })[];
};

/** What publishers, handlers and operators record during a run. */
export type Seen = {
  /** The messages whose publish was confirmed to the publisher, by id. */
  readonly accepted: Map<string, Item>;
  readonly done: Publishing[];
  /** The results of `publish` for different data under a used key. */
  readonly reuses: { readonly id: string; readonly answer: string }[];
  readonly runs: Run[];
  /** In the order in which they happened. */
  readonly effects: Effect[];
  readonly finishes: Finish[];
  readonly closed: Closed[];
  readonly letters: Letter[];
  readonly unblockings: Unblocking[];
  readonly looks: Look[];
  /** The messages for which `retryNow` was accepted. */
  readonly retriesNow: string[];
  /**
   * By subscription, when the last `subscribe` that may have created it resolved, or otherwise the
   * first `subscribe`.
   */
  readonly subscribedAtMs: Map<string, number>;
  /** Calls that an account was not allowed to make. */
  readonly denials: ('topic' | 'queue')[];
  /**
   * The keys of stream messages whose outbox entry has counted a failed attempt, although the only
   * failed publishes were permission denials.
   */
  readonly backedOff: Set<string>;
  /** Every process, including those that have ended, and the service of each process by name. */
  readonly machines: Machine[];
  readonly serviceOf: Map<string, ServiceName>;
};

export const nothingSeen = (): Seen => ({
  accepted: new Map(),
  done: [],
  reuses: [],
  runs: [],
  effects: [],
  finishes: [],
  closed: [],
  letters: [],
  unblockings: [],
  subscribedAtMs: new Map(),
  denials: [],
  backedOff: new Set(),
  machines: [],
  serviceOf: new Map(),
  looks: [],
  retriesNow: [],
});

/** The final state of a run, after the faults have ended and all work has had time to finish. */
export type Outcome = Seen & {
  readonly plan: Plan;
  readonly waits: readonly Wait[];
  readonly items: ReadonlyMap<string, Item>;
  readonly publications: readonly Publication[];
  readonly tasks: readonly CreatedTask[];
  /** The consumer of each message that is still parked. */
  readonly parked: readonly { readonly consumer: string; readonly stream: string }[];
  readonly left: Readonly<Record<string, number>>;
  readonly misfortunes: readonly string[];
  readonly story: readonly string[];
};

export const firstPublicationOf = (
  { publications }: Outcome,
  id: string,
): Publication | undefined => publications.find((one) => one.id === id);

export const lettersOf = (
  { letters }: Outcome,
  { id, subscriber }: Pick<Run, 'id' | 'subscriber'>,
): Letter[] =>
  letters.filter((letter) => letter.id === id && letter.subscription === subscriber.name);
