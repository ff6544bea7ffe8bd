import { textOf } from '../core/errors.ts';
import type { Clock, Log } from '../core/ports.ts';
import type { PulledSubscription } from '../core/pubsub-client.ts';
import { closeClient } from './pull-client.ts';

/** The client's default limits. Deliveries that wait for their turn in a stream may use this much. */
const widest = { messages: 1_000, bytes: 104_857_600 };
/** The second stream is closed once it has not been needed for so long. */
const narrowAfterMs = 30_000;

export type WindowParts = {
  /** Not open yet. */
  readonly subscription: PulledSubscription;
  readonly extraStream: () => PulledSubscription;
  readonly receive: object;
  readonly concurrency: number;
  readonly maxExtensionMs: number;
  readonly clock: Clock;
  readonly log: Log;
};

/**
 * Flow control that follows the concurrency. What a process holds, no other worker can get, so it takes only enough to keep its handlers busy.
 *
 * Deliveries that wait without a handler, for their turn in a stream or for a nack, would fill so small a window and hold up all other messages.
 * Pub/Sub fixes the limit when a stream opens (`docs/facts.md` A.4), so a second stream takes more for as long as they do.
 */
export function createWindow({ subscription, extraStream, receive, concurrency, maxExtensionMs, clock, log }: WindowParts) {
  /** Covers the time from an ack to the next delivery. */
  const spare = concurrency + 4;
  const narrow = concurrency + spare;
  // Pub/Sub sends more only once it has the acks, which the client collects for 100 ms by default.
  const maxMilliseconds = Math.min(Math.max(concurrency / 4, 5), 100);
  // The limit applies to each stream, and the client opens five by default.
  const optionsFor = (maxMessages: number) => ({
    flowControl: { maxMessages },
    streamingOptions: { maxStreams: 1 },
    batching: { maxMilliseconds },
  });
  subscription.setOptions(optionsFor(narrow));

  let extra: { readonly stream: PulledSubscription; acksSent?: () => Promise<void> } | undefined;
  let cancelNarrowing: (() => void) | undefined;
  let isClosing = false;

  const widen = () => {
    const stream = extraStream();
    extra = { stream };
    stream.setOptions(optionsFor(Math.max(widest.messages - narrow, spare)));
    // The first stream gets the same error, and reports it.
    stream.on('error', (error: unknown) => log.debug({ subscription: stream.name, reason: textOf(error) }, 'second stream closed'));
    stream.on('close', () => {
      stream.off('message', receive);
      if (extra?.stream === stream) extra = undefined;
    });
    stream.on('message', receive);
  };
  const closeExtra = (busyMs: number) => {
    if (extra) extra.acksSent ??= closeClient(extra.stream, clock, log, busyMs);
    return extra?.acksSent;
  };
  const keepWide = () => {
    cancelNarrowing?.();
    cancelNarrowing = undefined;
  };

  return {
    /** The most that both streams hold. */
    outstanding: { ...widest, messages: Math.max(widest.messages, narrow + spare) },
    /** @param count how many deliveries wait without a handler now */
    waiting(count: number): void {
      if (isClosing) return;
      if (count >= spare) {
        keepWide();
        if (!extra) widen();
      } else if (extra && !extra.acksSent) {
        cancelNarrowing ??= clock.after(narrowAfterMs, () => {
          cancelNarrowing = undefined;
          closeExtra(maxExtensionMs);
        });
      }
    },
    /** As `closeClient`, for the second stream. */
    close(busyMs: number): (() => Promise<void>) | undefined {
      isClosing = true;
      keepWide();
      return closeExtra(busyMs);
    },
  };
}
