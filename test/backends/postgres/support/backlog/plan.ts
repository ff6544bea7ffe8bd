/** The kinds of handler under test. Each has a topic and a subscription with this name. */
export const modes = ['single', 'batch', 'ordered-batch'] as const;
export type Mode = (typeof modes)[number];

/**
 * The consumer name that every handler writes to the table `ledger`. One name is enough, because
 * keys and streams are prefixed with their `Mode`.
 */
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
 * Commands for a worker.
 * - `hold`: for each `Mode`, the next call in a unit keeps its transaction open.
 * - `release`: those calls continue.
 * - `poison`: the next message in a unit becomes the one that kills the process.
 */
export type Command = 'hold' | 'release' | 'poison';

export type Report =
  | { readonly said: 'ready' }
  /**
   * Reported only for handler calls whose key is recorded inside their transaction, instead of
   * before it.
   */
  | { readonly said: 'holding' | 'failing'; readonly mode: Mode; readonly key: string }
  /** `running` counts the messages in all handlers of the process. */
  | { readonly said: 'crashing'; readonly key: string; readonly running: number };
