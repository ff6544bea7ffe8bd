import type { Machine } from '../../engine/machine.ts';
import type { Plan } from './plan.ts';

/** A call of the handler. Instants are counted from the beginning of the run. */
export interface Run {
  readonly id: string;
  readonly machine: Machine;
  readonly beganAtMs: number;
  /** Whether it has handled its message. */
  isDone: boolean;
}

export interface Outcome {
  readonly plan: Plan;
  /** The ids of the published messages. */
  readonly accepted: ReadonlySet<string>;
  readonly runs: readonly Run[];
  readonly machines: readonly Machine[];
  /** The ids of the dead letters, of the toolkit and of Pub/Sub's policy. */
  readonly deadLetters: ReadonlySet<string>;
  readonly diverted: ReadonlySet<string>;
  readonly parked: number;
  readonly misfortunes: readonly string[];
  readonly story: readonly string[];
}
