import type { PulledSubscription } from '../../core/pubsub-client.ts';
import type { Load, Unacked } from '../../execution/decide-window.ts';
import { type ClosingClient, endlessExtension, longestDrainMs } from './pull-client.ts';
import { acceptedMs } from './pull-connection.ts';
import { openStream, type PullStream, type StreamParts } from './pull-stream.ts';
import { createWindow, type WindowParts } from './pull-window.ts';

export interface IntakeParts
  extends Pick<WindowParts, 'concurrency' | 'perSecond' | 'held' | 'mostHeld'>,
    Pick<StreamParts, 'system' | 'log' | 'receive'> {
  readonly extraStream: (() => PulledSubscription) | undefined;
  readonly ackDelayMs: number | undefined;
  readonly extendsEndlessly: boolean;
  /** Asks for a call of `adjust`. */
  onChange(): void;
}

export type Intake = ReturnType<typeof createIntake>;

/**
 * How long the client collects acks, instead of its default of 100 ms. Pub/Sub sends more only once
 * it has the acks, so a worker handles at most one window of messages per delay.
 *
 * A lower `batching.maxMessages` would also send acks sooner. But the client holds back the ack or
 * nack that reaches that count until the request has ended, and can drop it on closing.
 */
const ackDelayOf = (concurrency: number): number => Math.min(Math.max(concurrency / 4, 5), 25);

/**
 * The streams of a pull, from its start or a resume until the next pause or its end. Without
 * `extraStream` there is one, with the caller's own flow control.
 * @param nextSubscription returns a subscription object that is not open yet
 * @param wasConnected whether an earlier intake of the pull was connected. The client then opens a
 * stream at once, and a backlog may be in transit before the first message arrives.
 */
export function createIntake(
  nextSubscription: () => PulledSubscription,
  parts: IntakeParts,
  wasConnected = false,
) {
  const { clock } = parts.system;
  const createdAtMs = clock.monotonicMs();
  const streams = new Set<PullStream>();
  /** Also those that only drain. */
  const unclosed = new Set<PullStream>();
  let hasAnswered = false;
  let cancelOpening: (() => void) | undefined;

  const isAnswered = (stream: PullStream) =>
    stream.hasReceived() || stream.toldOrdering() !== undefined;
  const streamParts: StreamParts = {
    ...parts,
    onEnd: (...end) => window?.onEnd(...end),
    onDraining(stream) {
      streams.delete(stream);
      hasAnswered ||= isAnswered(stream);
      parts.onChange();
    },
    onClosed: (stream) => void unclosed.delete(stream),
  };
  const open = (limits?: Unacked) => {
    const subscription = nextSubscription();
    const options = {
      ...(parts.extendsEndlessly && endlessExtension),
      ...(limits && {
        flowControl: { maxMessages: limits.messages, maxBytes: limits.bytes },
        // The limits apply to each stream, and the client opens five by default.
        streamingOptions: { maxStreams: 1 },
        batching: { maxMilliseconds: parts.ackDelayMs ?? ackDelayOf(parts.concurrency) },
      }),
    };
    if (Object.keys(options).length > 0) subscription.setOptions(options);
    const stream = openStream(subscription, limits, streamParts);
    streams.add(stream);
    unclosed.add(stream);
    if (!limits) return;
    cancelOpening ??= clock.after(0, () => {
      cancelOpening = undefined;
      parts.onChange();
    });
  };
  const retire = (stream: PullStream) => void stream.close(longestDrainMs);
  const window = parts.extraStream && createWindow({ ...parts, clock, streams, open, retire });
  const fault = () =>
    [...streams].flatMap((stream) => (stream.state() === 'open' && stream.fault()) || [])[0];

  return {
    fault,
    open: (): void => (window ? window.fill() : open()),
    /**
     * It must not be closed meanwhile: grpc-js leaks a stream that is cancelled a few microtasks
     * after its start.
     */
    isOpening: () => cancelOpening !== undefined,
    /** Whether a stream that was replaced may still have acks to send. */
    isDraining: () => [...unclosed].some((stream) => stream.state() !== 'open'),
    adjust(load: Load): void {
      if (!cancelOpening) window?.adjust(load);
    },
    /** As `closeClient`, for all streams. */
    close(busyMs: number): ClosingClient & { readonly isConnected: boolean } {
      cancelOpening?.();
      window?.close();
      const hadTime = wasConnected || clock.monotonicMs() - createdAtMs >= acceptedMs;
      const isConnected = hasAnswered || [...streams].some(isAnswered) || (hadTime && !fault());
      const close = (stream: PullStream) => stream.close(busyMs, isConnected);
      const ending = [...streams].flatMap((stream) => close(stream).streamsEnded ?? []);
      const clients = [...unclosed].map(close);
      return {
        isConnected,
        streamsEnded: ending.length > 0 ? Promise.all(ending) : undefined,
        closed: Promise.all(clients.map(({ closed }) => closed)),
        acksSent: async () => void (await Promise.all(clients.map(({ acksSent }) => acksSent()))),
      };
    },
  };
}
