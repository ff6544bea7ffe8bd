/** Each mode has a topic and a subscription of its name. */
export const modes = ['single', 'batch', 'ordered-batch'] as const;
export type Mode = (typeof modes)[number];

/** Keys and streams begin with their mode, so all modes book under one name. */
export const ledger = 'ledger';
export const failsOnce = 'fails once';

export type Plan = {
  readonly name: string;
  /** The `dist/src` folder of a version of the toolkit. */
  readonly build: string;
  readonly url: string;
  readonly modes: readonly Mode[];
  readonly attempts?: number;
  /** The key of a message that kills the process. */
  readonly poison?: string | undefined;
};

/**
 * - `hold`: in each mode, the next call with a deferred claim keeps its transaction open.
 * - `release`: those calls continue.
 * - `poison`: the next message with a deferred claim becomes the plan's `poison`.
 */
export type Command = 'hold' | 'release' | 'poison';

export type Report =
  | { readonly said: 'ready' }
  /** Only for calls with a deferred claim. */
  | { readonly said: 'holding' | 'failing'; readonly mode: Mode; readonly key: string }
  /** `running` counts the messages in all handlers of the process. */
  | { readonly said: 'crashing'; readonly key: string; readonly running: number };
