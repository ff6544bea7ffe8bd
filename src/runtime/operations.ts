import { textOf } from '../shared/core/errors.ts';
import { documentId, hash, type KeyOf, keyOrIdOf, type Message } from '../shared/core/message.ts';
import { forwarded } from '../shared/core/onward.ts';
import { readOptions } from '../shared/core/options.ts';
import type { DeadLetters } from '../shared/core/ports.ts';
import { within } from '../shared/core/time.ts';
import { findStoredCopy } from '../shared/dead-letters/redriven.ts';
import { consumerScope } from '../shared/dedup/run.ts';
import { diagnoseStream } from '../shared/diagnosis/read-stream.ts';
import { createFifoCommands, type FifoCommandParts, type FifoCommands } from '../shared/fifo/commands.ts';
import { fifoOptions } from '../shared/fifo/options.ts';
import { type DeadLetterInfo, keyOfDeadLetter } from '../shared/redrive/parse.ts';
import { type RedriveCounts, type RedriveParts, redrive } from '../shared/redrive/redrive.ts';
import type { Selection } from '../shared/redrive/scan.ts';
import { createSendNext, type SendNext } from '../shared/redrive/send-next.ts';
import type { Context } from './context.ts';
import { deadLetterPartsOf, deadLettersOf, loggingDeadLetters } from './dead-letters.ts';
import type { DelayParts } from './delays.ts';
import { sourcesOf } from './sources.ts';

export type RedriveRequest = Selection &
  Pick<RedriveParts, 'as' | 'topic' | 'dryRun' | 'namesUnhandled' | 'report'> & {
    /** Whose records are reset, where a dead letter does not name its record; empty for nobody's. */
    readonly consumer: string;
    /** How that consumer finds a message's key. */
    readonly keyOf: KeyOf | undefined;
  };

/** What operators do, from `connect`, the CLI or the console. */
export function createOperations<Transaction>(context: Context<Transaction>, delays: DelayParts<Transaction>) {
  const { broker, publisher, resources, system, log } = context;

  /** A skipped message goes where the subscription's other dead letters go. The CLI and the console find that topic in the registry. */
  const deadLettersFor = (consumer: string, subscription: string | undefined): DeadLetters => ({
    async publish(message, verdict) {
      const findTopic = async () =>
        subscription === undefined
          ? (await context.resolvedSettings()).deadLetterTopicOf(consumer, message.subscription)
          : resources.deadLetterPolicyTopic(subscription);
      const policyTopic = deadLettersOf(context).topic === undefined ? await findTopic() : undefined;
      await deadLettersOf(context, { consumer, policyTopic }).publish(message, verdict);
    },
  });

  return {
    /** Shows and changes where a consumer stands in its streams. `skip` throws `NoDeadLetterTopic` rather than lose a message. */
    async streamCommands(consumer: string, more?: Partial<FifoCommandParts>, subscription?: string): Promise<FifoCommands> {
      // A process that handles the subscription knows its settings without the registry.
      const own = more?.sweep && readOptions(fifoOptions, more.options, context.config.tuning);
      const sources = await sourcesOf({ ...context, delays }, own && { gapTimeoutMs: own.gapTimeoutMs });
      const { gapTimeoutMs = fifoOptions.gapTimeoutMs.default } = sources.limitsOf?.(consumer) ?? {};
      const options = { gapTimeoutMs, ...more?.options };
      const limited = { ...sources, limitsOf: () => ({ ...sources.limitsOf?.(consumer), gapTimeoutMs: options.gapTimeoutMs }) };
      const { storeTimeoutMs } = readOptions(fifoOptions, options);
      return createFifoCommands({
        ...{ consumer, system, log, store: sources.store.cursors },
        diagnose: (stream) =>
          within(system.clock, storeTimeoutMs, 'STORE_UNAVAILABLE', 'the diagnosis', diagnoseStream(limited, consumer, stream)),
        deadLetters: loggingDeadLetters(deadLettersFor(consumer, subscription), log),
        ...more,
        options,
      });
    },

    /** Publishes a parked message to its topic again: its consumer runs it at once, and other consumers see a duplicate. */
    async redeliver(message: Message): Promise<void> {
      const [{ topic }] = await broker.subscription(message.subscription).getMetadata();
      await publisher.publish(topic ?? '', [forwarded(message, keyOrIdOf(message))]);
    },

    /** Sends dead letters again, or drops them. */
    async redrive({ consumer, keyOf, ...request }: RedriveRequest): Promise<RedriveCounts> {
      // Tried once, for the first dead letter that needs the database: with the keys in Redis there may be none.
      let opening: ReturnType<typeof context.store> | undefined;
      const database = () => (opening ??= context.store());
      let sendNext: SendNext | undefined;
      return redrive({
        ...{ ...request, publisher, system, store: await context.records() },
        recordOf: consumer === '' ? undefined : recordIdsOf(consumer, keyOf),
        findStored: context.config.deadLetters.records ? async (info) => findStoredCopy(await deadLetterPartsOf(context), info) : undefined,
        openPayloads: async () => (await database()).payloads,
        async sendNext(next) {
          const store = await database().catch(textOf);
          if (typeof store === 'string') return { kind: 'refused', why: `its stream is not known: ${store}` };
          sendNext ??= createSendNext({ streams: store.streams, publisher, system, log });
          return await sendNext(next);
        },
      });
    },
  };
}

function recordIdsOf(consumer: string, keyOf: KeyOf | undefined): (info: DeadLetterInfo) => string | undefined {
  const scope = consumerScope(consumer);
  return ({ deadLetter, source, originId, key: known }) => {
    const key = keyOf ? keyOfDeadLetter(deadLetter, source, originId, keyOf) : known;
    return key === '' ? undefined : documentId(scope, hash(key));
  };
}
