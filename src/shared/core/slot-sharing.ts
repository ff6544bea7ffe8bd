import type { Message } from './message.ts';

/** Lets long or failing work share the concurrency slot that it holds. */
export type SlotSharing = {
  /** Whether other work waits for a slot. */
  isWanted(): boolean;
  /**
   * Gives up the slot, and waits behind the deliveries that want a slot now.
   * @returns false if the work got no slot again, and must end without starting a handler
   */
  yield(): Promise<boolean>;
  /**
   * Like `yield`, and asks for a slot only once `ready` has resolved. The wait ends with a
   * pause, a close or the request's time.
   */
  leaveUntil?(ready: Promise<unknown>): Promise<boolean>;
  /**
   * Call this before running a message that has failed before.
   * @returns false if such messages already have their share of the slots
   */
  tryRetry(): boolean;
  /** Like `yield`, and waits for a slot within that share. */
  waitToRetry(): Promise<boolean>;
  /** Whether the slot counts towards that share now. */
  isRetry(): boolean;
  /** The work continues with messages that have not failed. */
  endRetry(): void;
  /** Whether many of the deliveries that wait for a slot belong to this delivery's stream. */
  isCrowded?(): boolean;
  /** Whether the pull holds such a message, which may be waiting for a slot. */
  hasReceived?(isSought: (message: Message) => boolean): boolean;
};
