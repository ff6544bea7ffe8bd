import type { Wait } from '../../checks/releases.ts';
import type { Machine } from '../../engine/machine.ts';
import type { Act, Command, Plan, Sent } from './plan.ts';

/** What the handler writes for a message. `round` grows with each replay of its stream. */
export type Bill = {
  readonly key: string;
  readonly stream?: string;
  readonly seq: number;
  readonly round: number;
};

/** A call of the handler. `fence` is absent if the call's signal had already aborted. */
export type Run = Bill & {
  readonly beganAtMs: number;
  readonly machine: Machine;
  readonly attempt: number | undefined;
  readonly fence: number | undefined;
};

/** One effect of the handler that does not commit together with the message's record. */
export type Effect = Run & { readonly atMs: number };

/**
 * What publishers, handlers and operators record during a run. Times count from the start of the
 * run.
 */
export type Seen = {
  /** The messages whose publish was confirmed to the publisher, by key. */
  readonly accepted: Map<string, Sent>;
  readonly runs: Run[];
  /** The time until which each handler call is busy. */
  readonly busyUntilMs: number[];
  readonly effects: Effect[];
  /** Runs that stopped because their signal had aborted. */
  readonly stopped: Run[];
  /** Handler runs that never end, and handler runs that killed their process. */
  readonly hung: Run[];
  readonly deadly: Run[];
  /**
   * `acked` has a key for each ack of a handled message. `ackedUndone` has the keys that lacked an
   * effect or a record at the ack, and `begunAgain` those whose handler started after the ack.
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
  /** The results that operators got for their commands on delayed messages. */
  readonly told: (Act & { readonly answer: string })[];
  /** Commands on streams, each with the time span from request to response. */
  readonly commands: (Command & { readonly untilMs: number; readonly isDone: boolean })[];
  readonly replays: { readonly stream: string; readonly from: number; readonly round: number }[];
  /**
   * By stream: when a process last logged the stream, and when `streams blocked` last listed the
   * stream.
   */
  readonly loggedAtMs: Map<string, number>;
  readonly listedAtMs: Map<string, number>;
  /**
   * Streams that stalled while messages waited, with one entry for each way in which the stall must
   * be reported.
   */
  readonly standstills: {
    readonly stream: string;
    readonly report: string;
    readonly isReported: boolean;
  }[];
  readonly failovers: number[];
  /** Every process that the service ever had. */
  readonly machines: Machine[];
  /** How many timers each process may keep while it is idle. */
  readonly timersAtRest: Map<Machine, number>;
};

export const nothingSeen = (): Seen => ({
  accepted: new Map(),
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
  timersAtRest: new Map(),
});

/** The final state of a run, after the faults have ended and all work has had time to finish. */
export type Outcome = Seen & {
  readonly plan: Plan;
  readonly waits: readonly Wait[];
  /**
   * What a transactional handler has written: the bills, and the sequence numbers of each stream
   * and round in the order of handling.
   */
  readonly bills: readonly Bill[];
  readonly books: ReadonlyMap<string, readonly number[]>;
  /** The assigned sequence numbers, by stream. */
  readonly numbers: ReadonlyMap<string, readonly number[]>;
  /** The toolkit's own documents. */
  readonly stored: readonly { readonly collection: string; readonly expires: boolean }[];
  readonly left: Readonly<Record<string, number>>;
  readonly misfortunes: readonly string[];
  readonly story: readonly string[];
};

export const bookOf = ({ stream, round }: Bill): string => `${stream}, round ${round}`;
