import type { Wait } from '../../checks/releases.ts';
import type { Machine } from '../../engine/machine.ts';
import type { Published } from '../../fakes/pubsub.ts';
import type { InstructionName, Item, Plan } from './plan.ts';

/** One published copy of an instruction, and what the delay functions did with that copy. */
export interface Copy {
  readonly id: string;
  readonly name: InstructionName;
  readonly messageId: string;
  /** Infinite for a cancellation. */
  readonly dueAtMs: number;
  /**
   * When the first delivery began, and when a function first acked the copy. Infinite until then.
   */
  arrivedAtMs: number;
  ackedAtMs: number;
}

export interface Seen {
  /** In the order of their publication. */
  readonly copies: Copy[];
  /** The items whose publisher has finished. */
  readonly accepted: Set<Item>;
  /** The keys of the messages that the subscriber has handled. */
  readonly handled: Set<string>;
}

export interface Outcome extends Seen {
  readonly plan: Plan;
  readonly waits: readonly Wait[];
  readonly machines: readonly Machine[];
  readonly misfortunes: readonly string[];
  readonly story: readonly string[];
  /** The messages and tombstones in the target topic. */
  readonly published: readonly Published[];
  readonly left: Readonly<Record<string, number>>;
}

/** `follower` is the message without a delay that ends the stream of a numbered item. */
export const keyOf = (id: string, name: InstructionName | 'follower'): string => `${id}/${name}`;
