import { type Handler, type VerdictHandler, verdictOf, verdictOfError } from '../../shared/core/delivery.ts';
import { type Options, readOptions } from '../../shared/core/options.ts';
import type { RetryPolicy } from '../../shared/core/retry-policy.ts';
import { createDedup, type DedupParts, type KeyRules } from '../../shared/dedup/dedup.ts';
import { createInbox } from '../../shared/dedup/inbox.ts';
import { dedupOptions } from '../../shared/dedup/options.ts';
import type { RetryFacts } from '../../shared/dedup/run.ts';
import { retryBackOffMs } from '../../shared/fifo/decide.ts';
import { createDedupFifo } from '../../shared/fifo/dedup-fifo.ts';
import { createFifo, type FifoHandler } from '../../shared/fifo/fifo.ts';
import { createInboxFifo, type InboxFifoParts } from '../../shared/fifo/inbox-fifo.ts';
import { type FifoParts, fifoOptions, type Gaps } from '../../shared/fifo/options.ts';
import { createOutbox } from '../../shared/outbox/outbox.ts';
import type { Context } from '../context/context.ts';
import { type DeadLetterRoute, deadLettersOf, loggingDeadLetters } from '../context/dead-letters.ts';
import { gapsOf } from './gaps.ts';

export type FifoConfig = Partial<
  Pick<
    FifoParts,
    'isExpiring' | 'early' | 'onPoison' | 'onNewEpoch' | 'startAt' | 'backOffMs' | 'owns' | 'receives' | 'wake' | 'onHolds' | 'options'
  > &
    Pick<Gaps, 'onMissing'>
>;

/** Built from the options of `subscribe` or from a function's environment variables. */
export type ConsumerConfig = {
  /** The name under which keys and stream positions are kept. */
  readonly name: string;
  /** `lease`: claim the key, run, record the result. `inbox`: the handler writes in the transaction that records the message. */
  readonly mode: 'lease' | 'inbox' | 'off';
  readonly dedup: Partial<Options<typeof dedupOptions>>;
  readonly keys?: KeyRules;
  readonly lease?: Pick<DedupParts, 'shadow' | 'onMissingKey' | 'onOutage' | 'effects' | 'reconcile' | 'tombstones'>;
  /** With an attempt limit it also governs streams; without one, only messages without a stream. */
  readonly retry?: RetryPolicy | undefined;
  /** Absent if sequence numbers are ignored. */
  readonly fifo?: FifoConfig | undefined;
  /** Overrides the runtime's setting. */
  readonly errorDetails?: boolean | undefined;
  /** Set if its subscription runs stored retries. */
  readonly retryNow?: Pick<NonNullable<RetryFacts['retryFacts']>, 'subscription' | 'keepCopy'>;
  readonly batchLayers?: BatchLayers | undefined;
};

/** The replacement for each layer when the handler takes batches. */
export type BatchLayers = {
  dedup?(parts: DedupParts): (sink: Sink) => VerdictHandler;
  dedupFifo?(fifo: FifoParts, dedup: DedupParts): (sink: Sink) => FifoHandler;
  inboxFifo?<Transaction>(parts: InboxFifoParts<Transaction>): (sink: Sink) => FifoHandler;
};

/** The user's handler. In mode `inbox` its context also has `transaction` and `send`. */
export type Sink = Handler;

/** `sweep` is present if the consumer keeps streams in order. */
export type Consumer = VerdictHandler & Partial<Pick<FifoHandler, 'sweep'>>;

/** Wraps a sink in the deduplication and ordering layers. @throws INVALID_SETTINGS */
export async function createConsumer<Transaction>(
  context: Context<Transaction>,
  { name, mode, keys, lease, fifo, dedup, retry, retryNow, batchLayers: batch }: ConsumerConfig,
  sink: Sink,
  deadLetters: DeadLetterRoute = deadLettersOf(context, { consumer: name, mode }),
): Promise<Consumer> {
  const { config, publisher, system, log, meter } = context;
  const streamAttempts = fifo && readOptions(fifoOptions, fifo.options, config.tuning).maxAttempts;
  const retryFacts = { ...retryNow, streamAttempts, streamBackOffMs: retry?.attempts ? retry.maxMs : 0 };
  const layer = { consumer: name, system, log, meter, retryFacts };
  const options = readOptions(dedupOptions, dedup, config.tuning);
  const leaseParts = async () => ({ ...layer, ...keys, ...lease, retry, options, store: await context.records() });
  if (!fifo && mode !== 'inbox') return mode === 'off' ? withoutDedup(sink) : (batch?.dedup ?? createDedup)(await leaseParts())(sink);

  const store = await context.store();
  const { inbox, cursors, cursorTransactions: transactions, streams } = store;
  const inboxParts = { ...layer, ...keys, retry, shadow: lease?.shadow, outbox: createOutbox({ streams, system }) };
  if (!fifo) return createInbox({ ...inboxParts, options, store: inbox })(sink);

  const { onMissing, ...rules } = fifo;
  const fifoParts: FifoParts = {
    ...layer,
    retry,
    backOffMs: retry?.attempts ? undefined : retryBackOffMs,
    ...rules,
    deadLetters: loggingDeadLetters(deadLetters, log),
    store: cursors,
    gaps: { ...gapsOf(context, store), publisher, ...(onMissing && { onMissing }) },
    // If the user limits how many messages may wait in memory, the rest are parked.
    bursts: fifo.options?.holdMessages === undefined ? config.preset.bursts : 'park',
    options: readOptions(fifoOptions, fifo.options, config.tuning),
  };
  if (mode === 'inbox')
    return (batch?.inboxFifo ?? createInboxFifo)({ ...fifoParts, ...inboxParts, dedup: options, inbox, transactions })(sink);
  return mode === 'off'
    ? createFifo(fifoParts)(withoutDedup(sink))
    : (batch?.dedupFifo ?? createDedupFifo)(fifoParts, await leaseParts())(sink);
}

/** A module in plain JavaScript may return anything, or throw synchronously. */
const withoutDedup =
  (sink: Sink): VerdictHandler =>
  async (message, context) => {
    try {
      return verdictOf(await sink(message, context));
    } catch (error) {
      return verdictOfError(error);
    }
  };
