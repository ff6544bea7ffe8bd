import type { Machine } from '../../engine/machine.ts';
import type { Delivery } from '../../fakes/pubsub.ts';
import type { Plan } from './plan.ts';

// Times count from the start of the run.

/** A call of the handler. */
export interface Call {
  /** The ids of the call's messages. */
  readonly ids: readonly string[];
  readonly machine: Machine;
  readonly beganAtMs: number;
  /** When the call returned, threw or timed out. Absent if its worker ended before that. */
  endedAtMs?: number;
  /** When its signal aborted, if the call was still running. */
  abortedAtMs?: number;
}

/** One message in a call. */
export interface Run {
  readonly id: string;
  readonly call: Call;
  /** `failed` is set only in a call without other messages, because a batch is split first. */
  result?: 'done' | 'failed' | 'postponed';
}

/** The lifetime of a worker. */
export interface Life {
  readonly machine: Machine;
  readonly place: number;
  readonly beganAtMs: number;
  /** When `subscribe` or `receive` resolved. */
  readyAtMs?: number;
  /** When the worker called `close`. */
  closingAtMs?: number;
  /** When the worker exited or was killed. */
  endedAtMs?: number;
}

/** A line that a worker has logged as an error. */
export interface LoggedError {
  readonly text: string;
  readonly atMs: number;
}

export interface Outcome {
  readonly plan: Plan;
  /** The ids of the published messages. */
  readonly accepted: ReadonlySet<string>;
  readonly calls: readonly Call[];
  readonly runs: readonly Run[];
  readonly runsById: ReadonlyMap<string, readonly Run[]>;
  /** The deliveries, by message id. */
  readonly deliveries: ReadonlyMap<string, readonly Delivery[]>;
  readonly lives: readonly Life[];
  readonly machines: readonly Machine[];
  /** The ids of all dead letters, whether the toolkit or Pub/Sub's policy made them. */
  readonly deadLetters: ReadonlySet<string>;
  readonly diverted: ReadonlySet<string>;
  readonly parked: number;
  readonly errors: readonly LoggedError[];
  /** How many streaming pulls Pub/Sub has ended. */
  readonly streamEnds: number;
  readonly misfortunes: readonly string[];
  readonly story: readonly string[];
}
