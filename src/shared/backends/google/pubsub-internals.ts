import type { Duplex } from 'node:stream';
import type { Message, v1 } from '@google-cloud/pubsub';
import type { Clock } from '../../core/ports.ts';

// Every use of a private member of Google's Pub/Sub client.
// `test/backends/google/integration/pubsub-internals.test.ts` fails when one is no longer needed.

/**
 * The members that are used of a `PubSub` of `@google-cloud/pubsub`. A structural type, so that any
 * version or copy of the package fits.
 */
export type PublishingClient = {
  readonly isOpen: boolean;
  readonly projectId: string;
  getClientAsync_(config: { readonly client: string }): Promise<object>;
};
export const publishingClient = {
  members: ['getClientAsync_'],
  from: 'a PubSub client of @google-cloud/pubsub',
};

/**
 * The generated client behind a `PubSub`, which shares its connection and credentials. Every public
 * way to publish goes through `pubsub.request`, which replaces `{{projectId}}` in a user's
 * attributes, scans each body for it, and copies each message.
 */
export function publisherClientOf(pubsub: PublishingClient) {
  if (!pubsub.isOpen) throw new Error('the Pub/Sub client is closed');
  return pubsub.getClientAsync_({ client: 'PublisherClient' }) as Promise<v1.PublisherClient>;
}

/**
 * A subscription's flow control limits, by default 1,000 messages and 100 MB. The client has no
 * public way to read them.
 */
export function outstandingOf(subscription: object): {
  readonly messages: number;
  readonly bytes: number;
} {
  const subscriber: { readonly maxMessages?: unknown; readonly maxBytes?: unknown } | undefined =
    Reflect.get(subscription, '_subscriber');
  const limitOf = (value: unknown) =>
    typeof value === 'number' ? value : Number.POSITIVE_INFINITY;
  return { messages: limitOf(subscriber?.maxMessages), bytes: limitOf(subscriber?.maxBytes) };
}

/**
 * Keeps an open subscription reading, and leaves its flow control to Pub/Sub. At its limit the client
 * would pause the stream. Pub/Sub still replaces an expired delivery then, and that message would
 * expire unread, again and again. The public option sets both limits at once.
 */
export function readWithoutPause(subscription: object): void {
  const none = Number.POSITIVE_INFINITY;
  const inventory = Reflect.get(subscription, '_subscriber')?._inventory;
  inventory?.setOptions({ maxMessages: none, maxBytes: none });
}

/**
 * Whether a subscription has message ordering, as Pub/Sub has said on its stream. The public way
 * needs the permission to read the subscription.
 */
export const orderingReportedByStream = (subscription: object): boolean | undefined =>
  Reflect.get(subscription, '_subscriber')?.subscriptionProperties?.messageOrderingEnabled ??
  undefined;

/** The client's place for one gRPC stream, which is empty between two of them. */
type Tracker = { readonly stream?: Duplex; readonly receivedStatus?: boolean };

function trackersOf(subscription: object): readonly Tracker[] {
  const trackers: unknown = Reflect.get(subscription, '_subscriber')?._stream?._streams;
  return Array.isArray(trackers) ? trackers : [];
}

/** Identifies the first stream of a subscription, which the client may replace without an event. */
export const grpcStreamOf = (subscription: object): object | undefined =>
  trackersOf(subscription)[0]?.stream;

/**
 * Whether the client waits to open a new stream after the last one has ended. It reports each end,
 * but never that it is connected again.
 */
export function isBetweenStreams(subscription: object): boolean {
  const trackers = trackersOf(subscription);
  return trackers.length > 0 && trackers.every(({ stream }) => !stream);
}

/**
 * Half-closes the streams of a subscription, so that Pub/Sub ends them after the messages in
 * transit. The public `close` cancels the streams, and those messages then wait for their ack
 * deadline. The client does not notice the end, so the caller must close the subscription.
 * @returns resolves once those messages are emitted; `undefined` if there can be none
 */
export function halfCloseStreams(subscription: object, clock: Clock): Promise<unknown> | undefined {
  const subscriber = Reflect.get(subscription, '_subscriber');
  const ends = trackersOf(subscription).flatMap(({ stream, receivedStatus }) =>
    stream ? halfClose(stream, receivedStatus) : [],
  );
  if (!subscriber?.isExactlyOnceDelivery) return ends.length > 0 ? Promise.all(ends) : undefined;
  return Promise.all(ends).then(async () => {
    const ended = grpcStreamOf(subscription);
    // The client emits a message only after Pub/Sub has confirmed its first extension.
    await subscriber._waitForFlush?.();
    await new Promise<void>((resolve) => clock.after(0, resolve));
    const reopened = grpcStreamOf(subscription);
    if (reopened && reopened !== ended) await halfCloseStreams(subscription, clock);
  });
}

/** @param hasEnded Pub/Sub has ended the stream, but a paused client has not read up to the end */
async function halfClose(stream: Duplex, hasEnded = false): Promise<void> {
  // The client pauses a stream at its flow control limit. Each read emits a buffered response.
  const readAll = () => {
    while (stream.read() !== null);
  };
  if (hasEnded) return readAll();
  stream.on('readable', readAll);
  // The client would report the end as an error or reopen the stream, and write keepalives to it.
  stream
    .removeAllListeners('status')
    .removeAllListeners('error')
    .on('error', () => {});
  stream.write = () => true;
  stream.end();
  await new Promise((resolve) => stream.once('status', resolve));
  readAll();
}

/**
 * Reports that Pub/Sub refused to extend a delivery's ack deadline. The client only drops the
 * delivery, and its `debug` events do not identify it. The method is wrapped on this one object,
 * because the prototype is shared with subscriptions that are not the toolkit's.
 */
export function onExtensionRefused(received: Message, listener: (error: unknown) => void): void {
  const { modAckWithResponse } = received;
  received.modAckWithResponse = async (deadlineSeconds) => {
    try {
      return await modAckWithResponse.call(received, deadlineSeconds);
    } catch (error) {
      listener(error);
      throw error;
    }
  };
}
