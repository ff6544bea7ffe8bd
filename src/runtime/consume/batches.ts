import { createCalls } from '../../shared/batch/calls.ts';
import { type Collector, createCollector } from '../../shared/batch/collector.ts';
import { createCommits } from '../../shared/batch/commits.ts';
import { createBatchDedup, createBatchDedupFifo } from '../../shared/batch/dedup.ts';
import { createBatchInboxFifo } from '../../shared/batch/inbox.ts';
import type { Call, Member } from '../../shared/batch/member.ts';
import type { BatchLimits } from '../../shared/batch/options.ts';
import type { BatchTransactions } from '../../shared/batch/store.ts';
import { matchVerdicts, PerMessage } from '../../shared/batch/verdicts.ts';
import { anySignal, type Context as Given, lazyContext } from '../../shared/core/delivery.ts';
import { invalid } from '../../shared/core/errors.ts';
import type { Message } from '../../shared/core/message.ts';
import { readOptions } from '../../shared/core/options.ts';
import { type Result, replayed } from '../../shared/core/result.ts';
import { dedupOptions } from '../../shared/dedup/options.ts';
import type { Context } from '../context/context.ts';
import type { Published } from '../context/message.ts';
import { createSentMessages, type SentMessage } from '../publish/send.ts';
import { type Send, SendResult } from './handler.ts';
import type { BatchLayers, ConsumerConfig, Sink } from './layers.ts';

/** The context passed to a batch handler. */
export type BatchContext = {
  /** Aborts when the lease of any message in the batch is lost, or when the subscription is closing and its close timeout expires. */
  readonly signal: AbortSignal;
  /** The attempt number, starting at 1. A message that has failed before is delivered in a batch by itself. */
  readonly attempt: number;
  /**
   * Returns a message's idempotency key, which is the same on every delivery and in every batch.
   * @throws INVALID_SETTINGS if the message is not part of this batch
   */
  idempotencyKeyOf(message: Message): string;
};

/** The context passed to a batch handler with `transaction: true`. */
export type BatchTransactionContext<Transaction> = BatchContext & {
  /** The batch's transaction, which the toolkit commits. On Firestore, do all reads before any write. */
  readonly transaction: Transaction;
  /**
   * Publishes a message in this transaction. Its default key is derived from the source's key and the number of earlier `send` calls for that source, so it is
   * the same on every attempt and in every batch.
   * @param source the message in this batch that caused the new message
   */
  send(message: SentMessage, source: Message): Promise<Published>;
};

export type BatchConfig = BatchLimits & { readonly handle: (messages: Message[], context: BatchContext) => unknown };

export type Batches = Pick<Collector<never>, 'flush' | 'setPaused' | 'close' | 'waiting'> & { readonly layers: BatchLayers };

type BatchParts<Transaction> = {
  readonly consumer: ConsumerConfig;
  readonly batch: BatchConfig;
  readonly write: Send<Transaction>;
  /** Wraps each handler call as if it handled the batch's first message. Used by the layers that interpret the handler's result. */
  readonly around: (call: Sink) => Sink;
};

/** Collects the messages of a subscription, and calls its handler with batches. The subscription's sink must end in `joinBatch`. */
export function createBatches<Transaction>(context: Context<Transaction>, parts: BatchParts<Transaction>): Batches {
  const { system, log, meter, config } = context;
  const { consumer, batch } = parts;
  const layer = { consumer: consumer.name, system, log, meter };
  const call = createCall(context, parts);
  const withControls = (collector: Omit<Batches, 'layers'>, layers: BatchLayers): Batches => ({ ...collector, layers });

  if (consumer.mode !== 'inbox') {
    const collector = createCollector(batch, system.clock, createCalls({ ...layer, call }));
    return withControls(collector, {
      dedup: (dedup) => createBatchDedup(dedup, collector),
      dedupFifo: (fifo, dedup) => createBatchDedupFifo(fifo, dedup, collector),
    });
  }
  const { storeTimeoutMs } = readOptions(dedupOptions, consumer.dedup, config.tuning);
  const transactions: BatchTransactions<Transaction> = {
    transact: async (...given) => (await context.store()).batchTransactions.transact(...given),
  };
  const commits = createCommits({ ...layer, transactions, call, storeTimeoutMs, shadow: consumer.lease?.shadow });
  const collector = createCollector(batch, system.clock, commits);
  return withControls(collector, { inboxFifo: (inbox) => createBatchInboxFifo<unknown>(inbox, collector, call as Call<unknown>) });
}

const sendUsage =
  'in a batch handler, send needs the source message to derive a key that does not depend on the batch: call send({ topic, … }, message), or call publish with an explicit key and the transaction';

function createCall<Transaction>(
  context: Context<Transaction>,
  { consumer, batch, write, around }: BatchParts<Transaction>,
): Call<Transaction> {
  const sentMessage = createSentMessages(context);

  const handle = async (members: readonly Member[], given: BatchContext): Promise<unknown> => {
    const messages = members.map(({ message }) => message);
    // The handler may sort or empty its array.
    const passed = [...messages];
    const returned = await batch.handle(passed, given);
    const results = Array.isArray(returned) && matchVerdicts(await Promise.allSettled(returned), messages, passed);
    if (!results) return returned;
    const resultAt = (index: number) => replayed(results[index] as Result);
    if (messages.length === 1) return resultAt(0);
    return new PerMessage(await Promise.allSettled(messages.map((message, index) => around(() => resultAt(index))(message, given))));
  };

  const run = async (members: readonly Member[], given: Given, transaction: Transaction | undefined): Promise<unknown> => {
    const keys = new Map(members.map(({ message, context: { idempotencyKey = '' } }) => [message, idempotencyKey]));
    const keyOf = (message: Message, usage: string): string => {
      const key = keys.get(message);
      if (key === undefined) throw invalid(usage);
      return key;
    };
    const idempotencyKeyOf = (message: Message) =>
      keyOf(message, 'idempotencyKeyOf takes one of the messages of this batch; pass the original object, not a copy');
    const own = Object.assign(given, { attempt: given.attempt ?? 1, idempotencyKeyOf });
    if (transaction === undefined) return handle(members, own);

    const sends: SendResult[] = [];
    const counts = new Map<Message, number>();
    const send = (draft: SentMessage, source: Message) => {
      const sentBefore = counts.get(source) ?? 0;
      counts.set(source, sentBefore + 1);
      const prepare = () => sentMessage(draft, consumer.name, { message: source, idempotencyKey: keyOf(source, sendUsage), sentBefore });
      const result = SendResult.of(write(transaction, consumer.name, prepare));
      sends.push(result);
      return result;
    };
    const returned = await handle(members, Object.assign(own, { transaction, send }));
    // If a `send` fails and the handler did not await it, the batch must not commit.
    await Promise.all(sends.filter(({ isAwaited }) => !isAwaited));
    return returned;
  };

  return async (members, transaction) => {
    const [first] = members;
    if (!first) return undefined;
    const signal = () => anySignal(...members.map(({ context: own }) => own.signal));
    return around((_, given) => run(members, given, transaction))(first.message, lazyContext(signal, { attempt: first.context.attempt }));
  };
}
