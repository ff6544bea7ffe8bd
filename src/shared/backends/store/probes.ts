import type { RecordStore, Revised } from '../../core/ports.ts';

/** A run of `doctor --live`. Everything that it creates is derived from `name`. */
export type ProbeRun = {
  readonly name: string;
  readonly startedMs: number;
  /** The full name of the topic of its probes. */
  readonly topic: string;
  /** Whether it may have created that topic and its subscription. */
  readonly hasOwnTopic: boolean;
  /** The full name of a queue that it may have created on an emulator, or empty. */
  readonly ownQueue: string;
  /** The full names of the tasks, and of a temporary queue, with which it may have probed URLs. */
  readonly routeResources?: readonly string[];
};

/** Lets one run probe at a time (**wire**). `runs` lists those that have not been cleaned up. */
export type ProbeLock = Revised & { readonly v: 1; readonly runs: readonly ProbeRun[] };

/** The names under which a run writes. */
export type ProbeNames = {
  readonly consumer: string;
  /** The short name of the consumer's subscription. */
  readonly subscription: string;
  readonly streams: readonly string[];
  /** Outbox entries without a stream. */
  readonly unordered: readonly { readonly topic: string; readonly key: string }[];
  readonly delayIds: readonly string[];
  /** No document of the run is older. */
  readonly sinceMs: number;
};

/**
 * What `doctor --live` needs of a database. Every call throws STORE_UNAVAILABLE, and may then be
 * repeated.
 */
export interface ProbeStore {
  readonly locks: RecordStore<ProbeLock>;
  /** Deletes a lock, unless it has changed since `version`. */
  removeLock(key: string, version: string): Promise<void>;
  /** Deletes what was written under these names. @returns how many documents */
  erase(names: ProbeNames): Promise<number>;
}
