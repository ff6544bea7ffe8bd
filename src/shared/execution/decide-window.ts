import { maxMessageBytes } from '../core/message-limits.ts';

// How many messages a pull takes, and on which streams (`docs/internals/delivery.md`).

/** An amount of unacked deliveries. */
export interface Unacked {
  readonly messages: number;
  readonly bytes: number;
}

/** Deliveries that wait without a slot may use three quarters of the flow control, so that other messages can arrive. */
export const fitsWaitingShare = (waiting: Unacked, flowControl: Unacked): boolean =>
  waiting.messages <= flowControl.messages * 0.75 && waiting.bytes <= flowControl.bytes * 0.75;

/** Covers the time from an ack to the next delivery. */
const spareOf = (concurrency: number): number => concurrency + 4;
const narrowOf = (concurrency: number): number => concurrency + spareOf(concurrency);

/**
 * The most that a pull holds. Receiving and handling a body takes about five times its size, so the
 * default concurrency of 100 gets 50 MiB. A higher one gets up to the 100 MiB of Google's client.
 * @param clientLimit the client's default limit on messages; infinite if it does not show it
 */
export const mostHeldOf = (
  concurrency: number,
  clientLimit = Number.POSITIVE_INFINITY,
): Unacked => ({
  messages: Math.max(Math.min(clientLimit, 1_000), narrowOf(concurrency) + spareOf(concurrency)),
  bytes: Math.min(Math.max(concurrency, 100), 200) * 524_288,
});

/**
 * The sizes that a window can have, from the first to the largest. Messages held here are
 * unavailable to other workers, so the first only keeps the handlers busy, or lasts a second at the
 * rate. A larger step than doubling would let one worker take a backlog that others could share.
 */
export function windowSizesOf(
  most: number,
  concurrency: number,
  perSecond = Number.POSITIVE_INFINITY,
): number[] {
  const sizes: number[] = [];
  const first = Math.min(Math.ceil(perSecond) + 1, narrowOf(concurrency));
  for (let size = first; size < most; size *= 2) sizes.push(size);
  return [...sizes, most];
}

/** What the deliveries of a pull are doing. */
export interface Load {
  /** Those that wait without a slot: for their turn in a stream or ordering key, or for a nack. */
  readonly withoutSlot: number;
  /** Present with a rate. */
  readonly rate?: RateLoad | undefined;
}

interface RateLoad {
  readonly running: number;
  /** Whether the rate would let a handler start now, and no delivery is there for it. */
  readonly isUnused: boolean;
}

export interface WindowFacts extends Load {
  readonly concurrency: number;
  readonly size: number;
  /** The next smaller size; 0 if there is none. */
  readonly smaller: number;
  readonly held: number;
}

/** A window is divided among at most this many streams. */
const mostStreams = 8;

/**
 * Waiting deliveries could fill the window and block all other messages, so it grows until the
 * handlers have work. With a rate, it grows only while it is full and the rate is not used up, as
 * with slow handlers.
 */
export function decideWindow(facts: WindowFacts): 'grow' | 'keep' | 'shrink' {
  const { concurrency, size, smaller, held, withoutSlot, rate } = facts;
  if (rate) {
    if (rate.isUnused && held > size - size / mostStreams) return 'grow';
    return withoutSlot + rate.running < smaller ? 'shrink' : 'keep';
  }
  // Half of the window counts as full, because the acks on their way use some of it.
  // Protection: a small window widens although acks are on their way.
  const needed = withoutSlot + Math.max(concurrency, withoutSlot);
  if (needed >= size) return 'grow';
  return needed < smaller ? 'shrink' : 'keep';
}

/**
 * Whether Pub/Sub has stopped counting much of what a stream holds, as after expired ack deadlines.
 * A little more than the limits is normal, because it sends whole batches.
 */
export const isOverfull = (held: Unacked, limits: Unacked): boolean =>
  held.messages > limits.messages * 1.5 || held.bytes > limits.bytes * 1.5 + maxMessageBytes;

/** A stream that can still bring messages. */
export interface LiveStream {
  /** The most that Pub/Sub leaves unacked on it. */
  readonly limits: Unacked;
  readonly held: Unacked;
}

/**
 * The limits of a further stream, if the window has room for one. Pub/Sub counts the limits for each
 * stream, and forgets what an ended stream has brought. So the stream gets only what is neither held
 * nor promised to another, and the same part of the window's messages as of its bytes.
 * @param held all deliveries of the pull, also those of ended streams
 */
export function decideNextStream(
  window: Unacked,
  held: Unacked,
  streams: Iterable<LiveStream>,
): Unacked | undefined {
  const bytesEach = window.bytes / window.messages;
  const placesOf = (messages: number, bytes: number) => Math.max(messages, bytes / bytesEach);
  let { messages, bytes } = held;
  let promised = 0;
  for (const { limits, held: own } of streams) {
    messages -= own.messages;
    bytes -= own.bytes;
    // A stream of a smaller window has more bytes for each place, and may have them in transit.
    const likelyBytes = Math.min(limits.bytes, (own.bytes / (own.messages || 1)) * limits.messages);
    promised += placesOf(Math.max(limits.messages, own.messages), Math.max(likelyBytes, own.bytes));
  }
  // Protection: the deliveries of an ended stream count towards the window.
  const ofEndedStreams = placesOf(messages, bytes);
  const free = Math.floor(window.messages - promised - ofEndedStreams);
  if (free < window.messages / mostStreams) return undefined;
  return { messages: free, bytes: Math.floor(free * bytesEach) };
}
