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
import { type Counter, isCounterOf, withAttributes } from './decide.ts';
import {
  delayedBefore,
  isOutdated,
  lateOf,
  mayHideRescheduled,
  withLate,
  withLedger,
  withPending,
} from './decide-source.ts';
import { outboxOptions } from './options.ts';
import type { SourceStores } from './origin.ts';

/**
 * Updates the `ptk-source` of messages that are published some time after they were numbered. A
 * predecessor may have been rescheduled since, or never published. A new subscription would skip that
 * predecessor, and so would a subscriber whose cursor has expired (protocol 3.14).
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

  /** The counter of a message, and what the ledger says about the delayed messages before it. */
  async function readEarlier({ stream, epoch, sequence }: SequenceRef, own: StreamSource) {
    const { origin } = own;
    const { state } = await streams.look(stream, []);
    if (!('counter' in state && isCounterOf(state.counter, epoch, origin))) return undefined;
    const { source, carried } = state.counter;
    const delayed = delayedBefore(source, sequence, own);
    const entries = delayed.length > 0 ? await records.delays(delayed.map(({ key }) => key)) : [];
    const listed = { origin, next: sequence, stamp: 0, delayed };
    return { carried, earlier: withLedger(listed, { stream, epoch }, entries, clock.nowMs()) };
  }

  /** Until when the outbox has held earlier messages; 0 if nothing is known. */
  async function readOutboxUntilMs(
    { stream, epoch, sequence }: SequenceRef,
    carried: Counter['carried'],
  ) {
    // Read first, so that an entry which is published meanwhile is found by the next read.
    const [pending] = await streams.pending(stream, 1);
    const [previous] = await streams.history(
      { stream, epoch, from: sequence - 1, to: sequence - 1 },
      1,
    );
    const isUnpublished = [pending?.entry, carried?.entries[0]].some(
      (entry) => entry?.epoch === epoch && entry.seq < sequence,
    );
    return isUnpublished ? clock.nowMs() : (previous?.writtenAtMs ?? 0);
  }

  const outdatedSourceOf = (message: OutgoingMessage): StreamSource | undefined => {
    const [source, nowMs] = [streamSourceOf(message), clock.nowMs()];
    if (!source || mayHideRescheduled(source, nowMs)) return source;
    // Protection: a message that is published days late reports its late predecessors.
    return isOutdated(source, nowMs) ? source : undefined;
  };

  async function currentSourceOf(ref: SequenceRef, source: StreamSource) {
    const found = await readEarlier(ref, source);
    if (!found) return source;
    const { earlier, carried } = found;
    const withDelayed = withPending(source, earlier.delayed ?? [], clock.nowMs());
    if (!isOutdated(source, clock.nowMs())) return withDelayed;
    const untilMs = Math.max(await readOutboxUntilMs(ref, carried), lateOf(earlier)?.untilMs ?? 0);
    return withLate(withDelayed, ref.sequence - 1, untilMs);
  }

  async function updated(message: OutgoingMessage, before: OutgoingMessage | undefined) {
    const [source, ref] = [outdatedSourceOf(message), validSequenceRefOf(message)];
    if (!source || !ref) return message;
    const isPredecessorInRequest = before?.attributes[attribute.stream] === ref.stream;
    const current = isPredecessorInRequest
      ? withLate(source, ref.sequence - 1, clock.nowMs())
      : await currentSourceOf(ref, source);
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
