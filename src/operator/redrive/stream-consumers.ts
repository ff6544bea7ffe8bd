import type { RuntimeContext } from '../../runtime/context/context.ts';
import { lazy, memoized } from '../../shared/core/lazy.ts';
import {
  fullSubscriptionName,
  fullTopicName,
  type SequenceRef,
} from '../../shared/core/message.ts';
import { isGivenUp } from '../../shared/dedup/record.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import {
  type DeadLetterInfo,
  divertingSubscriptionOf,
} from '../../shared/failures/redrive/parse.ts';
import { arrivalOf } from '../../shared/fifo/arrival.ts';
import { type Cursor, cursorKeyOf, isBefore } from '../../shared/fifo/cursor.ts';
import { decodingCursors } from '../../shared/fifo/decode.ts';
import { decideTurn } from '../../shared/fifo/reconcile/decide.ts';
import { rewindOf } from '../../shared/fifo/replay/rewind.ts';
import { cursorNamesOf } from '../../shared/fifo/stream-names.ts';
import { divertedOf } from '../diagnosis/decide-diversion.ts';
import type { StreamConsumer } from './decide-diverted.ts';

export interface StreamConsumerParts {
  /** The full name of the topic that the messages are taken from, if known. */
  readonly sourceTopic: string | undefined;
  /** The full name of a subscription's topic. */
  topicOf(subscription: string): Promise<string>;
  /** The key under which a consumer keeps its record of a message. */
  keyOf(info: DeadLetterInfo, consumer: string): string;
}

/** The evidence of a diversion, which later messages of the same stream no longer show. */
type History = Pick<StreamConsumer, 'divertsTo' | 'hasFailed'> & { readonly lowest: number };

const maxConsumers = 200;
const forwardingPrograms: readonly string[] = ['dedup', 'fifo', 'delay'];

/** Reads what a redrive must know about the consumers of a stream. Calls throw STORE_UNAVAILABLE. */
export function createStreamConsumers(context: RuntimeContext, parts: StreamConsumerParts) {
  const { projectId } = context.config;
  const registry = lazy(() => context.registry());
  const records = lazy(() => context.recordsOf());
  const queries = lazy(async () => (await context.store()).inspect.begin());
  const topicOf = memoized((name: string) => parts.topicOf(name).catch(() => undefined));
  const histories = new Map<string, History>();

  /** A consumer that is not registered usually has the name of its subscription. */
  const topicsOf = memoized(async (consumer: string, subscription: string): Promise<string[]> => {
    const named = subscription && (await topicOf(subscription));
    if (named) return [named];
    const registered = (await registry()).subscriptions.flatMap((one) =>
      one.consumer === consumer && one.topic ? [one.topic] : [],
    );
    if (registered.length > 0) return registered;
    return [(await topicOf(fullSubscriptionName(consumer, projectId))) ?? []].flat();
  });

  /** The topic of a stream's publisher, if that publisher uses this database. */
  const publishedTopicOf = memoized(async (consumer: string, stream: string) => {
    const { counter } = await (await queries()).stream({ consumer, stream });
    return counter?.topic ? fullTopicName(counter.topic, projectId) : undefined;
  });

  /**
   * For a consumer whose subscription is not known. The key and the counter name the topic of the
   * first publish, which is not the consumer's topic if a function has forwarded the message.
   */
  const likelyTopicsOf = async (
    info: DeadLetterInfo,
    { stream }: SequenceRef,
    consumer: string,
  ): Promise<string[]> => {
    const named = divertingSubscriptionOf(info);
    const topic = (named && (await topicOf(named))) || (await publishedTopicOf(consumer, stream));
    const mayBeForwarded = (await registry()).subscriptions.some(
      (one) => one.topic === topic && forwardingPrograms.includes(one.service.program),
    );
    return topic && !mayBeForwarded ? [topic] : [];
  };

  const recordOf = async (info: DeadLetterInfo, consumer: string, round = 0) =>
    (await (await records()).get(dedupIdOf({ consumer, key: parts.keyOf(info, consumer), round })))
      ?.record;

  /** The cursor that would judge the message, and its judgement. */
  const cursorOf = async ({ deadLetter }: DeadLetterInfo, ref: SequenceRef, consumer: string) => {
    const { cursors } = await context.store();
    const arrival = arrivalOf(deadLetter.message, { epoch: ref.epoch, seq: ref.sequence });
    for (const stream of cursorNamesOf(deadLetter.message, ref.stream).toReversed()) {
      const stored = await decodingCursors(cursors).get(cursorKeyOf(consumer, stream));
      if (!stored) continue;
      const turn = decideTurn(stored, arrival);
      return {
        stream,
        cursor: stored.record,
        drops: turn.kind === 'ack' && !turn.letter,
      };
    }
    return undefined;
  };

  const divertsToOf = (cursor: Cursor, ref: SequenceRef): StreamConsumer['divertsTo'] => {
    const { seq = 0, lane } = cursor.blocked ?? rewindOf(cursor)?.undo?.blocked ?? {};
    if (lane === undefined || cursor.epoch !== ref.epoch || seq > ref.sequence) return undefined;
    const { sourceTopic = fullTopicName(lane, projectId) } = parts;
    return sourceTopic === fullTopicName(lane, projectId) ? 'thisTopic' : 'otherTopic';
  };

  return {
    registry,
    recordOf,
    topicOf,
    /** The consumers that are registered or have a cursor. */
    names: lazy(async (): Promise<string[]> => {
      const { subscriptions } = await registry();
      const stored = await (await queries()).cursorConsumers(maxConsumers);
      return [...new Set([...subscriptions.map(({ consumer }) => consumer), ...stored])];
    }),

    /**
     * Call it for the messages of a stream in their order.
     * @param subscription through which the consumer received the message; empty if not known
     * @returns `undefined` if the consumer has no cursor
     */
    async read(
      info: DeadLetterInfo,
      ref: SequenceRef,
      target: string,
      { consumer, subscription }: { readonly consumer: string; readonly subscription: string },
    ): Promise<(StreamConsumer & { readonly cursor: Cursor }) | undefined> {
      const found = await cursorOf(info, ref, consumer);
      if (!found) return undefined;
      const { stream, cursor } = found;
      const [record, known] = await Promise.all([
        recordOf(info, consumer, cursor.round),
        topicsOf(consumer, subscription),
      ]);
      const topics = known.length > 0 ? known : await likelyTopicsOf(info, ref, consumer);
      const hasHandled = record?.state === 'done';
      const id = `${cursorKeyOf(consumer, stream)} ${ref.epoch}`;
      const before = histories.get(id);
      const history = {
        divertsTo: divertsToOf(cursor, ref) ?? before?.divertsTo,
        hasFailed: before?.hasFailed || (record?.state === 'failed' && !isGivenUp(record)),
        lowest: Math.min(before?.lowest ?? Infinity, hasHandled ? Infinity : ref.sequence),
      };
      histories.set(id, history);
      const from = Math.min(history.lowest, divertedOf(cursor)?.from ?? Infinity);
      return {
        ...found,
        ...history,
        consumer,
        readsTopic: topics.length > 0 ? topics.includes(target) : undefined,
        hasHandled,
        wasReplayed: cursor.round > 0,
        awaitsMessage: isBefore(cursor, ref) && ref.sequence <= (rewindOf(cursor)?.last ?? 0),
        replayFrom: cursor.epoch === ref.epoch ? from : undefined,
      };
    },
  };
}
