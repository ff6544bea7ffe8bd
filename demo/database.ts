import type { StreamStore } from '../src/shared/outbox/store.ts';
import type { Effect } from './check.ts';

/** What the demo does with its database, in the main process and in the sink. */
export type DemoDatabase = {
  /** Where the effects are, for the report. */
  readonly place: string;
  /** Creates what the deployables and the sink need. */
  prepare?(): Promise<void>;
  streams(): StreamStore<unknown>;
  /** Adds one effect, in the handler's transaction if there is one. */
  record(effect: Omit<Effect, 'committedAt'>, transaction: unknown): Promise<void>;
  count(): Promise<number>;
  effects(): Promise<Effect[]>;
  /**
   * A fault for a database that is not part of the emulator.
   * @returns how many connections of the deployables it has ended
   */
  cutConnections?(): Promise<number>;
  close(): Promise<void>;
};
