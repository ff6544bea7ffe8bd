import type { OutgoingMessage } from '../core/message.ts';

/** What is needed of a letter to settle it. */
export type Held = { readonly ackId: string; readonly messageId: string };
/** A dead letter as it was pulled. */
export type Letter = Held & {
  readonly message: OutgoingMessage;
  /** When it became a dead letter. */
  readonly publishTimeMs?: number;
};

/** A subscription of dead letters. */
export interface LetterBox {
  /** Some letters, held for a minute so that nobody else gets them; none where nothing comes for a while. */
  pull(most: number): Promise<readonly Letter[]>;
  ack(letter: Held): Promise<void>;
  /** Gives back what was pulled, at once. */
  release(letters: readonly Held[]): Promise<void>;
  /** Full name of the topic that a subscription is of. */
  topicOf(subscription: string): Promise<string>;
}
