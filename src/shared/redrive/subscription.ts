import type { OutgoingMessage } from '../core/message.ts';

/** Identifies a pulled dead letter for an ack or a nack. */
export type AckHandle = { readonly ackId: string; readonly messageId: string };
export type DeadLetterMessage = AckHandle & {
  readonly message: OutgoingMessage;
  /** When the message was dead-lettered. */
  readonly publishTimeMs?: number;
};

export interface DeadLetterSubscription {
  /** Pulls a batch and leases it for a minute, so no other client receives it. Empty if nothing arrives before a timeout. */
  pull(maxMessages: number): Promise<readonly DeadLetterMessage[]>;
  ack(deadLetter: AckHandle): Promise<void>;
  /** Nacks the dead letters immediately. */
  release(deadLetters: readonly AckHandle[]): Promise<void>;
  /** Full name of a subscription's topic. */
  topicOf(subscription: string): Promise<string>;
}
