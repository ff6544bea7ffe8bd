import type { WakeDelays } from '../../runtime/background/wake-ups.ts';
import type { RunningSubscription } from '../../runtime/consume/subscription.ts';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import { deadLettersOf, loggingDeadLetters } from '../../runtime/context/dead-letters.ts';
import { withFields } from '../../runtime/context/log.ts';
import { coordinationIds } from '../../shared/core/coordination.ts';
import { withAbsoluteDueTime } from '../../shared/core/due.ts';
import { textOf } from '../../shared/core/errors.ts';
import { forwarded } from '../../shared/core/forwarded-messages.ts';
import { lazy, memoized } from '../../shared/core/lazy.ts';
import { keyOrIdOf, type Message } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { readOptions } from '../../shared/core/options.ts';
import type { DeadLetters } from '../../shared/core/ports.ts';
import { withTimeout } from '../../shared/core/time.ts';
import { deadLetterIdOf } from '../../shared/failures/dead-letters/decide.ts';
import { isRemovedBy } from '../../shared/failures/removed/decide.ts';
import { readMark } from '../../shared/failures/removed/marks.ts';
import type { StartAt } from '../../shared/fifo/cursor.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import { diagnoseStream } from '../diagnosis/read-stream.ts';
import { readStreamList } from '../diagnosis/read-stream-list.ts';
import { beginReading } from '../diagnosis/reading.ts';
import { sourcesOf } from '../diagnosis/runtime-sources.ts';
import { wakeSubscription } from '../subscriptions/wake-subscription.ts';
import { createBulkCommands } from './blocked-streams.ts';
import { createFifoCommands, type FifoCommands } from './commands.ts';
import type { FifoCommandParts, ListingParts } from './context.ts';

export type StreamCommands = Pick<ReturnType<typeof streamCommandsOf>, 'commands' | 'redeliver'>;

/** The commands for streams, with the dead letters, diagnosis and wake-ups of a runtime. */
export function streamCommandsOf(
  context: RuntimeContext,
  delays: WakeDelays,
  running: ReadonlySet<RunningSubscription>,
) {
  const { broker, publisher, resources, system, log } = context;

  /** A replay may have parked a message before its dead letter was discarded. */
  const isDiscarded = async (consumer: string, message: Message): Promise<boolean> => {
    const { relayLeases: store } = await context.store();
    const letterId = deadLetterIdOf(
      { consumer, subscription: shortName(message.subscription) },
      message,
    );
    const { storeTimeoutMs } = readOptions(fifoOptions, {}, context.config.tuning);
    const parts = { store, system, storeTimeoutMs };
    const mark = await readMark(parts, coordinationIds.removalMark('letter', letterId));
    return mark !== undefined && isRemovedBy(mark.record, message);
  };

  /**
   * A skipped message goes where the subscription's other dead letters go. The CLI and the console
   * find that topic in the registry.
   */
  const deadLettersFor = (consumer: string, subscription?: string): DeadLetters => {
    const settings = lazy(() => context.resolvedSettings());
    const route: DeadLetters = {
      async publish(message, verdict) {
        const findTopic = async () =>
          subscription === undefined
            ? (await settings()).deadLetterTopicOf(consumer, message.subscription)
            : resources.deadLetterPolicyTopic(subscription);
        const policyTopic =
          deadLettersOf(context).topic === undefined ? await findTopic() : undefined;
        const isRemoved = () => isDiscarded(consumer, message);
        // Protection: a message that an operator skips is stored.
        await deadLettersOf(context, { consumer, policyTopic, isRemoved }).publish(
          message,
          verdict,
        );
      },
    };
    return loggingDeadLetters(
      route,
      withFields(log, { consumer, subscription: subscription && shortName(subscription) }),
    );
  };

  const newRedeliver = () => {
    const topicOf = memoized((subscription: string) =>
      lazy(async () => (await broker.subscription(subscription).getMetadata())[0].topic ?? ''),
    );
    return async (message: Message): Promise<void> => {
      const topic = await topicOf(message.subscription)();
      const again = { ...message, attributes: withAbsoluteDueTime(message) };
      await publisher.publish(topic, [forwarded(again, keyOrIdOf(message))]);
    };
  };

  const wakePushServices = async (only: string | undefined): Promise<void> => {
    try {
      for (const { consumer, name, delivery } of (await context.registry()).subscriptions)
        if (delivery === 'push' && name !== '' && consumer === (only ?? consumer))
          await wakeSubscription(context, delays, running, { consumer, subscription: name });
    } catch (error) {
      log.debug({ reason: textOf(error) }, 'wake-up not created');
    }
  };

  return {
    ...createBulkCommands({
      ...context,
      deadLettersOf: deadLettersFor,
      newRedeliver,
      wakePushServices,
    }),

    /**
     * Shows and changes a consumer's position in its streams. `skip` throws `NoDeadLetterTopic`
     * rather than lose a message.
     */
    async commands(
      consumer: string,
      more?: Partial<FifoCommandParts>,
      subscription?: string,
      startAt?: StartAt,
    ): Promise<FifoCommands> {
      // A process that handles the subscription knows its settings without the registry.
      const own = more?.sweep && readOptions(fifoOptions, more.options, context.config.tuning);
      const sources = await sourcesOf(
        { ...context, delays },
        own && { gapTimeoutMs: own.gapTimeoutMs, ...(typeof startAt === 'number' && { startAt }) },
      );
      const { gapTimeoutMs = fifoOptions.gapTimeoutMs.default } =
        sources.limitsOf?.(consumer) ?? {};
      const options = { gapTimeoutMs, ...more?.options };
      const limited = {
        ...sources,
        limitsOf: () => ({ ...sources.limitsOf?.(consumer), gapTimeoutMs: options.gapTimeoutMs }),
      };
      const { storeTimeoutMs } = readOptions(fifoOptions, options);
      const inTime = <T>(diagnosis: Promise<T>) =>
        withTimeout(system.clock, storeTimeoutMs, 'the diagnosis', diagnosis);
      const parts: ListingParts = {
        consumer,
        system,
        log,
        store: sources.store.cursors,
        diagnose: (stream) => inTime(diagnoseStream(limited, consumer, stream)),
        beginListing() {
          const reading = beginReading(limited);
          return (streams) => inTime(readStreamList(reading, consumer, streams));
        },
        deadLetters: deadLettersFor(consumer, subscription),
        ...more,
        options,
      };
      return createFifoCommands(parts);
    },

    /** Publishes a parked message again: its consumer runs it at once, and others see a duplicate. */
    redeliver: (message: Message): Promise<void> => newRedeliver()(message),
  };
}
