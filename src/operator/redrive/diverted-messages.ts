import type { RuntimeContext } from '../../runtime/context/context.ts';
import { textOf } from '../../shared/core/errors.ts';
import { diverterOf } from '../../shared/core/forwarded-messages.ts';
import { lazy } from '../../shared/core/lazy.ts';
import {
  fullTopicName,
  type Message,
  type SequenceRef,
  validSequenceRefOf,
} from '../../shared/core/message.ts';
import type { DeadLetterInfo } from '../../shared/failures/redrive/parse.ts';
import { type Cursor, cursorKeyOf } from '../../shared/fifo/cursor.ts';
import { rewindOf } from '../../shared/fifo/replay/rewind.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import {
  type Objection,
  objectionOfAnyConsumer,
  objectionOfDiverter,
  objectionOfForwarder,
  objectionWithoutCursor,
  type Recovery,
  remainingStepsOf,
  type StreamConsumer,
} from './decide-diverted.ts';
import { createStreamConsumers, type StreamConsumerParts } from './stream-consumers.ts';

/** Checks that the consumer of a diverted message would run it. */
export function createDiversionCheck(
  context: RuntimeContext,
  parts: StreamConsumerParts & { hasDatabase(): Promise<boolean> },
) {
  const consumers = createStreamConsumers(context, parts);
  const hasDatabase = lazy(parts.hasDatabase);
  const recoveries = new Map<string, Recovery>();

  const pulled = new Map<string, Set<number>>();

  const noteRecovery = (one: StreamConsumer & { cursor: Cursor }, { sequence }: SequenceRef) => {
    const { consumer, stream, cursor } = one;
    const rewind = rewindOf(cursor);
    // The seek of a subscription's replay redelivers the other messages.
    if (!one.awaitsMessage || one.readsTopic === false || !rewind || rewind.replayMs) return;
    const id = cursorKeyOf(consumer, stream);
    const begun = { consumer, stream, last: cursor.last, formerLast: rewind.last, published: [] };
    const recovery = recoveries.get(id) ?? begun;
    recoveries.set(id, { ...recovery, published: [...recovery.published, sequence] });
  };

  /** The dedup or fifo function that reads the topic and has handled the message. */
  const forwarderOf = async (info: DeadLetterInfo, target: string, own: readonly string[]) => {
    for (const { consumer, topic, service } of (await consumers.registry()).subscriptions) {
      const isFunction = service.program === 'dedup' || service.program === 'fifo';
      if (!isFunction || topic !== target || own.includes(consumer)) continue;
      if ((await consumers.recordOf(info, consumer))?.state === 'done') return consumer;
    }
    return undefined;
  };

  const check = async (info: DeadLetterInfo, ref: SequenceRef, target: string) => {
    const diverter = diverterOf(info.deadLetter.message);
    const candidates = diverter
      ? [diverter]
      : (await consumers.names()).map((consumer) => ({ consumer, subscription: '' }));
    const read = await Promise.all(candidates.map((one) => consumers.read(info, ref, target, one)));
    const found = read.filter((one) => one !== undefined);
    const readers = found.filter(({ readsTopic }) => readsTopic !== false);
    const forwarder =
      readers.length === 0 &&
      (await forwarderOf(
        info,
        target,
        found.map((one) => one.consumer),
      ));
    if (forwarder) return objectionOfForwarder(forwarder);
    const [own] = found;
    if (!own) return objectionWithoutCursor(info.deadLetter.message);
    const objection = diverter ? objectionOfDiverter(own) : objectionOfAnyConsumer(found);
    if (!objection || objection.publishes) for (const one of found) noteRecovery(one, ref);
    return objection;
  };

  const isForOtherTopic = async ({ deadLetter }: DeadLetterInfo, target: string) => {
    const subscription = diverterOf(deadLetter.message)?.subscription;
    const topic = subscription && (await consumers.topicOf(subscription));
    return Boolean(topic) && topic !== target;
  };

  return {
    /** Why a redrive must not ack a diverted message, if so. It never rejects. */
    async objectionTo(info: DeadLetterInfo, topic: string): Promise<Objection | undefined> {
      const { sequenceRef: ref, reason, deadLetter } = info;
      const diverter = diverterOf(deadLetter.message);
      if (!ref || info.isSequenceConsumed || (!diverter && reason !== 'unknown')) return undefined;
      const target = fullTopicName(topic, context.config.projectId);
      let objection: Objection | undefined;
      try {
        objection = (await hasDatabase())
          ? await check(info, ref, target)
          : objectionWithoutCursor(deadLetter.message);
      } catch (error) {
        const why = `the cursor of its stream could not be read: ${textOf(error)}`;
        objection = { why, publishes: true };
      }
      // Only a function in front of the consumer objects to a message that goes to another topic.
      return objection?.publishes && (await isForOtherTopic(info, target)) ? undefined : objection;
    },
    /** Call it for every pulled message, also for one that the redrive does not select. */
    notePulled(message: Pick<Message, 'attributes'>): void {
      const ref = validSequenceRefOf(message);
      if (ref) pulled.set(ref.stream, (pulled.get(ref.stream) ?? new Set()).add(ref.sequence));
    },
    /** What the operator must still do for the replayed streams, once the redrive has ended. */
    remainingSteps: () =>
      [...recoveries.values()].flatMap((one) =>
        remainingStepsOf(one, [...(pulled.get(publishedNameOf(one.stream)) ?? [])]),
      ),
  };
}
