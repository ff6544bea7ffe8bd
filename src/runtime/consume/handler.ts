import { verdictOf } from '../../shared/core/delivery.ts';
import { asHandlerFailure, errorCodeOf, ToolkitError, withDetails } from '../../shared/core/errors.ts';
import { readOptions } from '../../shared/core/options.ts';
import type { InboxContext } from '../../shared/dedup/inbox.ts';
import { notingOpenRuns } from '../../shared/dedup/open-runs.ts';
import { dedupOptions } from '../../shared/dedup/options.ts';
import type { Context } from '../context/context.ts';
import type { Published } from '../context/message.ts';
import type { Prepared } from '../context/prepare.ts';
import { createSentMessages, type SentMessage } from '../publish/send.ts';
import type { ConsumerConfig, Sink } from './layers.ts';

/** Writes what a handler sends into its transaction. */
export type Send<Transaction> = (transaction: Transaction, consumer: string, prepare: () => Prepared) => Promise<Published>;

/** @returns a function that wraps a user's handler with the preset's `send` and error handling */
export function createHandlers<Transaction>(context: Context<Transaction>, write: Send<Transaction>, closing: AbortSignal) {
  const { sendsByPublish, trustsErrorCodes } = context.config.preset;
  const sentMessage = createSentMessages(context);

  const withSend =
    (consumer: string, sink: Sink): Sink =>
    async (message, given) => {
      const { transaction, idempotencyKey = '' } = given as InboxContext<Transaction>;
      const sends: SendResult[] = [];
      const send = (draft: SentMessage) => {
        const source = { message, idempotencyKey, sentBefore: sends.length };
        const result = SendResult.of(write(transaction, consumer, () => sentMessage(draft, consumer, source)));
        sends.push(result);
        return result;
      };
      const returned = await sink(message, Object.assign({ ...given }, { send }));
      // If a `send` fails and the handler did not await it, the transaction must not commit.
      await Promise.all(sends.filter(({ isAwaited }) => !isAwaited));
      return returned;
    };

  const inTransaction = ({ name: consumer, dedup }: ConsumerConfig, sink: Sink): Sink => {
    const { config, processName: process, system, log } = context;
    const { leaseMs } = readOptions(dedupOptions, dedup, config.tuning);
    const store = async () => (await context.store()).records;
    return notingOpenRuns({ consumer, process, leaseMs, store, system, log, closing }, sendsByPublish ? withSend(consumer, sink) : sink);
  };

  return (consumer: ConsumerConfig, sink: Sink): Sink => {
    const handle = consumer.mode === 'inbox' ? inTransaction(consumer, sink) : sink;
    return keepingDetails(context, consumer, trustsErrorCodes ? handle : ignoringForeignCodes(handle));
  };
}

/** With `errorDetails`, the message and stack of a handler's error are stored with its failure. */
export const keepingDetails = ({ config }: Pick<Context, 'config'>, { errorDetails }: ConsumerConfig, handle: Sink): Sink =>
  (errorDetails ?? config.errorDetails)
    ? async (message, given) => {
        try {
          return await handle(message, given);
        } catch (error) {
          throw verdictOf(error) === error ? error : withDetails(error);
        }
      }
    : handle;

/** An error that only shares a code with one of the toolkit's is a failure of its handler. */
export const ignoringForeignCodes =
  (handle: Sink): Sink =>
  async (message, given) => {
    try {
      return await handle(message, given);
    } catch (error) {
      throw errorCodeOf(error) && !isToolkitError(error) ? asHandlerFailure(error) : error;
    }
  };

/** By name too, because another copy of the package has its own class. */
const isToolkitError = (error: unknown): boolean => error instanceof ToolkitError || Object(error).name === 'ToolkitError';

/** The promise of a `send`, which tracks whether the handler has awaited it. Its rejection never ends the process. */
export class SendResult extends Promise<Published> {
  isAwaited = false;

  static of(written: Promise<Published>): SendResult {
    const result = new SendResult((resolve) => resolve(written));
    Promise.prototype.then.call(result, undefined, () => {});
    return result;
  }

  // biome-ignore lint/suspicious/noThenProperty: `await`, `catch` and `finally` all call it.
  override then<A = Published, B = never>(
    onFulfilled?: ((value: Published) => A | PromiseLike<A>) | null,
    onRejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isAwaited = true;
    return super.then(onFulfilled, onRejected);
  }
}
