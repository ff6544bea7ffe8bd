import type { Machine } from '../../engine/machine.ts';
import type { Published } from '../../fakes/pubsub.ts';
import type { Act, Item, Plan } from './plan.ts';

/** A call of the handler. Times count from the start of the run. */
export type Run = {
  readonly id: string;
  readonly subscriber: { readonly name: string; readonly transaction: boolean };
  readonly stream: string | undefined;
  readonly seq: number;
  readonly machine: Machine;
  readonly beganAtMs: number;
};

export type Effect = Run & { readonly atMs: number };

/** A command, from its first attempt until the operator knew that it had succeeded. */
export type Command = {
  readonly kind: Act['kind'];
  readonly beganAtMs: number;
  /** The ids of the messages that the cursors had passed at the time of the command. */
  readonly passed: readonly string[];
  doneAtMs: number;
  tries: number;
  /** The failed attempts, including those that were killed. */
  failures: number;
  kills: number;
};

/** The results of removing the second consumer. Documents are identified by their paths. */
type Removal = {
  /** The removal commands that were given while the consumer was in use. */
  readonly inUse: {
    readonly isRefused: boolean;
    readonly deleted: number;
    readonly lost: readonly string[];
  }[];
  /** `deletedAgain`: what a repetition of the finished command counted. */
  readonly done: (Readonly<Record<'found' | 'left' | 'lostByOther', readonly string[]>> & {
    readonly deletedAgain: number;
  })[];
  /** The runs of the later consumer of the same name. */
  readonly laterRuns: Pick<Run, 'id' | 'stream' | 'seq'>[];
};

export type Seen = {
  /** When each publish was confirmed to the publisher, by message id. */
  readonly accepted: Map<string, number>;
  readonly runs: Run[];
  readonly effects: Effect[];
  readonly machines: Machine[];
  readonly commands: Command[];
  /** The ids of the messages that a purge has removed. */
  readonly purged: Set<string>;
  /** The ids of the messages whose dead letters were discarded. */
  readonly discarded: Set<string>;
  /** When cursors or parked messages were written. */
  readonly streamWritesAtMs: number[];
  /** When streams were blocked, once a minute. */
  readonly blockedAtMs: number[];
  readonly rejectedWakeUpsAtMs: number[];
  readonly removal: Removal;
};

export const nothingSeen = (): Seen => ({
  accepted: new Map(),
  runs: [],
  effects: [],
  machines: [],
  commands: [],
  purged: new Set(),
  discarded: new Set(),
  streamWritesAtMs: [],
  blockedAtMs: [],
  rejectedWakeUpsAtMs: [],
  removal: { inUse: [], done: [], laterRuns: [] },
});

export type Outcome = Seen & {
  readonly plan: Plan;
  /** The topic's messages in publish order, including duplicates. */
  readonly published: readonly { readonly id: string; readonly atMs: number }[];
  /** What handlers have sent: the id of their message, and the number of their run. */
  readonly sent: readonly string[];
  /** Stored by the toolkit, or removed by the dead-letter policy (reason `policy`). */
  readonly letters: readonly { readonly id: string; readonly reason: string }[];
  readonly left: Readonly<Record<string, number>>;
  readonly misfortunes: readonly string[];
  readonly story: readonly string[];
};

export const commandOf = ({ commands }: Seen, kind: Act['kind']): Command | undefined =>
  commands.find((one) => one.kind === kind);

export const effectsOf = ({ effects }: Seen, { id }: Item): Effect[] =>
  effects.filter((one) => one.id === id);

/** The id in a message's body, which is empty for a tombstone. */
export const idOf = ({ outgoing }: Published): string => Buffer.from(outgoing.data).toString();
