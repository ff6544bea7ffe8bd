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
   * Runs that began while no request was open that may start them, or that went on after the last
   * one was answered.
   */
  readonly strays: { readonly run: retries.Run; readonly what: string }[];
  /**
   * Transactions that wrote a message and resolved, and whether it was in its topic or had its task
   * by then.
   */
  readonly commits: { readonly item: Item; readonly isOut: boolean }[];
  /**
   * The same for what a handler sent in its transaction, once its instance had answered all
   * requests.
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
    /** Messages and replies in their topics, with copies. */
    readonly publications: readonly Publication[];
    /**
     * When a run without a schedule got a last tick, which may only remove copies of finished work;
     * else infinite.
     */
    readonly lastTickAtMs: number;
    /** When each wake-up was created. */
    readonly wakeUpsAtMs: readonly number[];
  };

export const replyIdOf = (id: string): string => `${id}-reply`;
