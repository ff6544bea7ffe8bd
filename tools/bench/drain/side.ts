import type { Backlog } from './backlog.ts';

/** A backlog and the URL of its store. Google's clients find the emulator in the environment. */
export type Target = Backlog & { readonly url: string };

export type Close = () => Promise<unknown>;

/**
 * One implementation of queueing and handling messages, which the benchmark compares with others.
 */
export type Side = {
  readonly isOrdered?: boolean;
  /** Publishes the whole backlog. */
  fill(target: Target): Promise<void>;
  /** Starts a consumer, whose handler writes a row per message and then awaits `onHandled`. */
  work(target: Target, onHandled: (ids: readonly number[]) => Promise<void>): Promise<Close>;
};
