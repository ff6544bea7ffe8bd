import type { Wait } from '../../checks/releases.ts';
import type { Machine } from '../../engine/machine.ts';
import type * as retries from '../retries/outcome.ts';
import type { Item, Plan } from './plan.ts';

/** Why an instance is called. Pushes and wake-ups are for one subscription. */
export type Purpose = {
  readonly kind: 'push' | 'wake-up' | 'tick' | 'release' | 'user';
  readonly subscription?: string;
};

export type Seen = retries.Seen & {
  /**
   * Handler runs that began without an open request that may start them, or that continued after
   * the last request was answered.
   */
  readonly strays: { readonly run: retries.Run; readonly what: string }[];
  /**
   * The transactions that wrote a message and resolved. `isOut` says whether the message was in its
   * topic or had its task by then.
   */
  readonly commits: { readonly item: Item; readonly isOut: boolean }[];
  /**
   * The messages that handlers sent in their transactions. `isOut` is checked once the instance has
   * answered all requests.
   */
  readonly sends: { readonly id: string; readonly isOut: boolean }[];
  /** Calls of `close` after SIGTERM. */
  readonly closes: {
    readonly machine: Machine;
    readonly atMs: number;
    readonly wasBusy: boolean;
    tookMs?: number;
  }[];
  /** Dead letters whose cause an operator removed before asking for their retry. */
  readonly repaired: (retries.Delivery & {
    readonly letter: retries.Letter;
    readonly atMs: number;
  })[];
  readonly requests: (Purpose & {
    readonly atMs: number;
    readonly isFromZero: boolean;
    isAbandoned?: true;
    tookMs?: number;
  })[];
  /** When a process logged that it could not create a wake-up, and left work to the next tick. */
  readonly ticksAskedAtMs: number[];
};

export type Publication = {
  readonly id: string;
  readonly stream: string | undefined;
  readonly seq: number;
  readonly atMs: number;
};

export type Outcome = Omit<retries.Outcome, 'plan'> &
  Seen & {
    readonly plan: Plan;
    readonly waits: readonly Wait[];
    /** Messages and replies in their topics, with copies. */
    readonly publications: readonly Publication[];
    /**
     * When a run without a schedule got a final tick, which may only remove copies of finished
     * work. Infinite if there was no such tick.
     */
    readonly lastTickAtMs: number;
    /** When each wake-up was created. */
    readonly wakeUpsAtMs: readonly number[];
    /** When the wake-ups were due that were created in the first minutes, and so may be late. */
    readonly lateWakeUpsMs: readonly number[];
  };

export const replyIdOf = (id: string): string => `${id}-reply`;
