import { keyOrIdOf, type Message } from '../shared/core/message.ts';
import { forwarded } from '../shared/core/onward.ts';
import { readOptions } from '../shared/core/options.ts';
import type { DeadLetters } from '../shared/core/ports.ts';
import { createFifoCommands, type FifoCommandParts, type FifoCommands } from '../shared/fifo/commands.ts';
import { fifoOptions } from '../shared/fifo/options.ts';
import type { Context } from './context.ts';
import { deadLettersOf, loggingDeadLetters } from './dead-letters.ts';
import { gapsOf } from './gaps.ts';
import { type RedriveRequest, runRedrive } from './redrive.ts';

/** What operators do, from `connect`, the CLI or the console. */
export function createOperations<Transaction>(context: Context<Transaction>) {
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
    streamCommands: async (consumer: string, more?: Partial<FifoCommandParts>, subscription?: string): Promise<FifoCommands> =>
      createFifoCommands({
        consumer,
        store: (await context.store()).cursors,
        gaps: gapsOf(context, await context.store()),
        system,
        log,
        deadLetters: loggingDeadLetters(deadLettersFor(consumer, subscription), log),
        ...more,
        options: { ...readOptions({ gapTimeoutMs: fifoOptions.gapTimeoutMs }, {}, context.config.tuning), ...more?.options },
      }),

    /** Publishes a parked message to its topic again: its consumer runs it at once, and other consumers see a duplicate. */
    async redeliver(message: Message): Promise<void> {
      const [{ topic }] = await broker.subscription(message.subscription).getMetadata();
      await publisher.publish(topic ?? '', [forwarded(message, keyOrIdOf(message))]);
    },

    redrive: (request: RedriveRequest) => runRedrive(context, request),
  };
}
