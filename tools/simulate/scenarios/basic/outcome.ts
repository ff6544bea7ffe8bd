import type { Machine } from '../../engine/machine.ts';
import type { Act, Command, Plan, Sent } from './plan.ts';

/** What the handler writes for a message. `round` grows with each replay of its stream. */
export type Bill = {
  readonly key: string;
  readonly stream?: string;
  readonly seq: number;
  readonly round: number;
};

/** A call of the handler; `fence` is left out where its signal had aborted already. */
export type Run = Bill & {
  readonly beganAtMs: number;
  readonly machine: Machine;
  readonly attempt: number | undefined;
  readonly fence: number | undefined;
};

/** One effect of the handler, where it does not commit with the record of its message. */
export type Effect = Run & { readonly atMs: number };

/**
 * What publishers, handlers and operators write down while a run goes on. Instants are counted from
 * its beginning.
 */
export type Seen = {
  /** By key, those whose publisher was told that they are published. */
  readonly accepted: Map<string, Sent>;
  /**
   * Keys whose publisher tried again when they were due: the first try may have been released, and
   * a move or cancel is of the second.
   */
  readonly delayedAnew: string[];
  readonly runs: Run[];
  /** Until when each handler takes its time. */
  readonly busyUntilMs: number[];
  readonly effects: Effect[];
  /** Runs that stopped because their signal had aborted. */
  readonly stopped: Run[];
  /** Runs that never end, and runs that took their process down. */
  readonly hung: Run[];
  readonly deadly: Run[];
  /**
   * Keys whose message was acked as handled, once for each ack; those without an effect or its
   * record by then; those whose handler began after that.
   */
  readonly acked: string[];
  readonly ackedUndone: string[];
  readonly begunAgain: string[];
  readonly deadLetters: { readonly key: string; readonly reason: string }[];
  /**
   * Messages that became dead letters, or stopped their stream, because their attempts were used
   * up.
   */
  readonly givenUp: { readonly key: string; readonly atMs: number }[];
  /** What operators were told about delayed messages. */
  readonly told: (Act & { readonly answer: string })[];
  /** Commands on streams, from when they were given until their answer. */
  readonly commands: (Command & { readonly untilMs: number; readonly isDone: boolean })[];
  readonly replays: { readonly stream: string; readonly from: number; readonly round: number }[];
  /** By stream: when a process last logged it, and when `fifo blocked` last listed it. */
  readonly loggedAtMs: Map<string, number>;
  readonly listedAtMs: Map<string, number>;
  /**
   * Streams that did not advance for long while messages waited, once for each way in which that
   * must be reported.
   */
  readonly standstills: {
    readonly stream: string;
    readonly report: string;
    readonly isReported: boolean;
  }[];
  readonly failovers: number[];
  /** Every process of the service that there was, and those of them that ran version 0.1.0. */
  readonly machines: Machine[];
  readonly released: Machine[];
  /** How many timers each of them may keep while it is idle. */
  readonly timersAtRest: Map<Machine, number>;
};

export const nothingSeen = (): Seen => ({
  accepted: new Map(),
  delayedAnew: [],
  runs: [],
  busyUntilMs: [],
  effects: [],
  stopped: [],
  hung: [],
  deadly: [],
  acked: [],
  ackedUndone: [],
  begunAgain: [],
  deadLetters: [],
  givenUp: [],
  told: [],
  commands: [],
  replays: [],
  loggedAtMs: new Map(),
  listedAtMs: new Map(),
  standstills: [],
  failovers: [],
  machines: [],
  released: [],
  timersAtRest: new Map(),
});

/** What is left of a run once nothing was wrong any more, and everything had time to end. */
export type Outcome = Seen & {
  readonly plan: Plan;
  /**
   * What the handler has written, where it writes in transactions: bills, and the numbers of each
   * stream and round in their order.
   */
  readonly bills: readonly Bill[];
  readonly books: ReadonlyMap<string, readonly number[]>;
  /** Numbers that were given, by stream. */
  readonly numbers: ReadonlyMap<string, readonly number[]>;
  /** The toolkit's own documents. */
  readonly stored: readonly { readonly collection: string; readonly expires: boolean }[];
  readonly left: Readonly<Record<string, number>>;
  readonly misfortunes: readonly string[];
  readonly story: readonly string[];
};

export const bookOf = ({ stream, round }: Bill): string => `${stream}, round ${round}`;
