import { deadLetter } from '../../shared/core/delivery.ts';
import {
  attribute,
  hasDueTime,
  isUnknownAttribute,
  type Message,
} from '../../shared/core/message.ts';
import { warnOfMisspelledAttributes } from '../../shared/core/misspelled-attributes.ts';
import { warnOnce } from '../../shared/core/warn-once.ts';
import { runLimitOf } from '../../shared/dedup/run-limit.ts';
import { warnOfUnreadInstructions } from '../../shared/delay/attributes.ts';
import {
  createExecutor,
  type Executor,
  type ExecutorOptions,
  type UserHandler,
} from '../../shared/execution/executor.ts';
import type { Job } from '../../shared/execution/job.ts';
import type { Sender } from '../../shared/execution/sends.ts';
import { isDeadLetter, withoutSequence } from '../../shared/failures/redrive/restore.ts';
import type { RuntimeContext } from '../context/context.ts';
import { copyOf, type Published, toDelivered } from '../context/message.ts';
import type { Prepared } from '../context/prepare.ts';
import { createSentMessages, type SentMessage } from '../publish/send.ts';
import { refusalOf } from './decide-instructions.ts';
import { type HoldUntil, refusalIfEarly, retryIfEarly } from './early-messages.ts';
import type { ResolvedConsumer } from './layers.ts';
import type { StandardSchema } from './standard-schema.ts';
import { timedExecutor } from './timing.ts';
import { withValue } from './validation.ts';

/** Writes what a handler sends into its transaction. */
export type Send<Transaction> = (
  transaction: Transaction,
  consumer: string,
  prepare: () => Prepared,
) => Promise<Published>;

/** The executor of a consumer, with its `send` and the preset's error rules. */
export async function executorOf<Transaction>(
  context: RuntimeContext<Transaction>,
  { name: consumer, mode, dedup, errorDetails }: ResolvedConsumer,
  { handler, write }: { readonly handler: UserHandler; readonly write: Send<Transaction> },
  options: ExecutorOptions,
): Promise<Executor> {
  const { config, system, log, userMeter: meter } = context;
  const store = mode === 'inbox' ? await context.store() : undefined;
  const sentMessage = createSentMessages(context);
  const send: Sender<Transaction> = (transaction, draft: SentMessage, source) =>
    write(transaction, consumer, () => sentMessage(draft, consumer, source));
  const all: ExecutorOptions = {
    limit: runLimitOf({ consumer }, dedup),
    pool: store?.handlerSlots,
    send: store && send,
    trustsErrorCodes: config.preset.trustsErrorCodes,
    errorDetails: errorDetails ?? config.errorDetails,
    ...options,
  };
  if (!meter) return createExecutor({ consumer, system, log }, handler, all);
  return timedExecutor({ consumer, system, log, meter }, handler, all);
}

export type InputRules = {
  readonly schema?: StandardSchema<unknown, unknown> | undefined;
  readonly deliverEarly?: boolean | undefined;
  /** If set, a message that is not due is stored instead of rejected. */
  readonly holdUntil?: HoldUntil | undefined;
};

/**
 * Turns a message into the argument of a `subscribe` handler, unless it is early or fails the
 * schema.
 * @param followsPolicy a dead-letter policy applies, so a stored message, which Pub/Sub no longer
 * counts, gets its attempt as `deliveryAttempt`
 */
export function inputBy(
  { system: { clock }, config, log }: Pick<RuntimeContext, 'system' | 'config' | 'log'>,
  { schema, deliverEarly, holdUntil }: InputRules,
  followsPolicy: boolean,
  onRun: (job: Job) => void,
): NonNullable<ExecutorOptions['prepare']> {
  // A `dedup` or `fifo` function may read the delay function's input, which only `holdUntil` knows.
  const mayReadDelayInput = config.preset.isFunction && !config.preset.isRoute;
  const otherFix = config.preset.isFunction ? '' : ', or set deliverEarly if the handler does that';
  const warnOfInstructions = (message: Message) => {
    if (!mayReadDelayInput) warnOfUnreadInstructions(log, message, otherFix);
    if (attribute.cancel in message.attributes)
      warnOnce(
        log,
        `${attribute.cancel} has no effect here; publish it to the delay function's topic`,
      );
  };
  const inputOf = (job: Job) => {
    onRun(job);
    const { message, key, context } = job;
    if (Object.keys(message.attributes).some(isUnknownAttribute))
      warnOfMisspelledAttributes(log, message);
    // A dead letter keeps the instructions of its message.
    if (!deliverEarly && !isDeadLetter(message)) warnOfInstructions(message);
    const isRetriedLetter = context.deliverySource === 'deadLetter';
    // A sink may forward a retried dead letter, and the next consumer has passed its sequence number.
    const isUnnumbered = config.preset.isFunction && isRetriedLetter;
    const { attributes } = isUnnumbered ? withoutSequence(message) : message;
    const attempt = followsPolicy && !isRetriedLetter ? (context.attempt ?? 1) : undefined;
    const deliveryAttempt = message.deliveryAttempt ?? attempt;
    const input = toDelivered(copyOf({ ...message, attributes, deliveryAttempt }), key);
    return schema ? withValue(schema, input) : input;
  };
  return (job) => {
    const refusal = config.preset.isFunction && refusalOf(job, { deliverEarly, mayReadDelayInput });
    if (refusal) return deadLetter('malformed', refusal);
    if (deliverEarly || !hasDueTime(job.message)) return inputOf(job);
    if (!holdUntil) return refusalIfEarly(clock, job.message) ?? inputOf(job);
    return retryIfEarly({ clock, log }, job.message, holdUntil).then(
      (retry) => retry ?? inputOf(job),
    );
  };
}
