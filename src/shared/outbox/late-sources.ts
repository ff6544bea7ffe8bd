import { ToolkitError, textOf } from '../core/errors.ts';
import {
  attribute,
  formatStreamSource,
  type OutgoingMessage,
  type SequenceRef,
  type StreamSource,
  streamSourceOf,
  validSequenceRefOf,
} from '../core/message.ts';
import type { Publisher, System } from '../core/ports.ts';
import { withStoreClock, withStoreTimeouts } from '../core/time.ts';
import { isCounterOf, withAttributes } from './decide.ts';
import { delayedBefore, isOutdated, lateOf, withLate, withLedger } from './decide-source.ts';
import { outboxOptions } from './options.ts';
import type { SourceStores } from './origin.ts';

/**
 * Updates the `ptk-source` of messages that are published about a week or more after their
 * predecessors were due. A subscriber whose cursor has expired would otherwise assume that it has
 * handled those predecessors, even if they were rescheduled or never published (protocol 3.14).
 */
export function withCurrentSources<Transaction>(
  publisher: Publisher,
  store: SourceStores<Transaction>,
  system: System,
): Publisher {
  const { clock } = withStoreClock(store.streams, system);
  const timed = <S extends object>(part: S) =>
    withStoreTimeouts(part, clock, outboxOptions.storeTimeoutMs.default);
  const [streams, records] = [timed(store.streams), timed(store.streamRecords)];

  /** Until when earlier messages were or may be published; 0 if nothing is known. */
  async function readEarlierUntilMs({ stream, epoch, sequence }: SequenceRef, own: StreamSource) {
    const { origin } = own;
    const { state } = await streams.look(stream, []);
    if (!('counter' in state && isCounterOf(state.counter, epoch, origin))) return 0;
    const { source, carried } = state.counter;
    const delayed = delayedBefore(source, sequence, own);
    // Read first, so that an entry which is published meanwhile is found by the next read.
    const [pending] = await streams.pending(stream, 1);
    const [entries, [previous] = []] = await Promise.all([
      delayed.length > 0 ? records.delays(delayed.map(({ key }) => key)) : [],
      streams.history?.({ stream, epoch, from: sequence - 1, to: sequence - 1 }, 1),
    ]);
    const nowMs = clock.nowMs();
    const earlier = { origin, next: sequence, stamp: 0, delayed };
    const isUnpublished = [pending?.entry, carried?.entries[0]].some(
      (entry) => entry?.epoch === epoch && entry.seq < sequence,
    );
    return Math.max(
      isUnpublished ? nowMs : (previous?.writtenAtMs ?? 0),
      lateOf(withLedger(earlier, { stream, epoch }, entries, nowMs))?.untilMs ?? 0,
    );
  }

  const outdatedSourceOf = (message: OutgoingMessage): StreamSource | undefined => {
    const source = streamSourceOf(message);
    // Protection: a message that is published days late reports its late predecessors.
    return source && isOutdated(source, clock.nowMs()) ? source : undefined;
  };

  async function updated(message: OutgoingMessage, before: OutgoingMessage | undefined) {
    const [source, ref] = [outdatedSourceOf(message), validSequenceRefOf(message)];
    if (!source || !ref) return message;
    const isPredecessorInRequest = before?.attributes[attribute.stream] === ref.stream;
    const untilMs = isPredecessorInRequest ? clock.nowMs() : await readEarlierUntilMs(ref, source);
    const current = withLate(source, ref.sequence - 1, untilMs);
    return current === source
      ? message
      : withAttributes(message, { [attribute.source]: formatStreamSource(ref.sequence, current) });
  }

  return {
    publish(topic, messages) {
      if (!messages.some(outdatedSourceOf)) return publisher.publish(topic, messages);
      return Promise.all(messages.map((one, index) => updated(one, messages[index - 1]))).then(
        (current) => publisher.publish(topic, current),
        (error: unknown) => {
          throw new ToolkitError(
            'SERVICE_UNAVAILABLE',
            `the earlier messages of a stream could not be looked up: ${textOf(error)}`,
          );
        },
      );
    },
  };
}
