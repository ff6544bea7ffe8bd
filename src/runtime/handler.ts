import { asHandlerFailure, errorCodeOf, ToolkitError } from '../shared/core/errors.ts';
import { type InboxContext, sentKeyOf } from '../shared/dedup/inbox.ts';
import type { ConsumerConfig, Sink } from './consumer.ts';
import type { Context } from './context.ts';
import type { Published } from './message.ts';
import type { Prepared } from './prepare.ts';
import { createSentMessages, type SentMessage } from './send.ts';

/** Writes what a handler sends into its transaction. */
export type Send<Transaction> = (transaction: Transaction, consumer: string, prepare: () => Prepared) => Promise<Published>;

/** @returns a function that wraps a user's handler in what the preset promises it: its `send`, and the meaning of its errors */
export function createHandlers<Transaction>(context: Context<Transaction>, write: Send<Transaction>) {
  const { sendsByPublish, trustsErrorCodes } = context.config.preset;
  const sentMessage = createSentMessages(context);

  const withSend =
    (consumer: string, sink: Sink): Sink =>
    (message, given) => {
      const { transaction, idempotencyKey = '' } = given as InboxContext<Transaction>;
      let sent = 0;
      const send = (draft: SentMessage) =>
        write(transaction, consumer, () => sentMessage(draft, sentKeyOf(idempotencyKey, sent++), consumer));
      return sink(message, Object.assign({ ...given }, { send }));
    };

  return ({ name, mode }: ConsumerConfig, sink: Sink): Sink => {
    const handle = sendsByPublish && mode === 'inbox' ? withSend(name, sink) : sink;
    if (trustsErrorCodes) return handle;
    return async (message, given) => {
      try {
        return await handle(message, given);
      } catch (error) {
        throw errorCodeOf(error) && !isToolkitError(error) ? asHandlerFailure(error) : error;
      }
    };
  };
}

/** By name too, because another copy of the package has its own class. */
const isToolkitError = (error: unknown): boolean => error instanceof ToolkitError || Object(error).name === 'ToolkitError';
