import { failOwnCall, failOwnWrite, ToolkitError } from '../core/errors.ts';
import type { Message } from '../core/message.ts';
import type { WithBody } from '../core/publishing.ts';
import { derivedBy, type Outbox, type OutboxDraft, type Sent } from '../outbox/outbox.ts';
import { senderNameOf, sentKeyOf } from './senders.ts';

type Sending = {
  send(draft: WithBody<OutboxDraft>): Promise<Sent>;
  /** Call this after the handler returns. Nothing is written earlier. */
  write(): Promise<void>;
};

/** Collects the messages that a low-level handler sends in its transaction, with keys derived from the incoming key (protocol 0.13, I4). */
export function sendingOf<Transaction>(
  { outbox, consumer }: { readonly outbox?: Outbox<Transaction>; readonly consumer: string },
  transaction: Transaction,
  source: Pick<Message, 'subscription'>,
  key: string,
): Sending {
  const outgoing = outbox?.within(transaction, consumer);
  let sent = 0;
  return {
    async send(draft) {
      if (!outgoing) throw new ToolkitError('INVALID_SETTINGS', 'a handler that sends needs an inbox with an outbox');
      const derived = { ...draft, key: sentKeyOf(key, sent++), [derivedBy]: senderNameOf(consumer, source) };
      return outgoing.send(draft.key === undefined ? derived : draft).catch(failOwnCall);
    },
    write: async () => outgoing?.write().catch(failOwnWrite),
  };
}
