import type { Message as PubsubMessage } from '@google-cloud/pubsub';
import type { Log, System } from '../../core/ports.ts';
import type { PulledSubscription } from '../../core/pubsub-client.ts';
import { isOverfull, type LiveStream, type Unacked } from '../../execution/decide-window.ts';
import {
  grpcStreamOf,
  isBetweenStreams,
  orderingReportedByStream,
  readWithoutPause,
} from '../google/pubsub-internals.ts';
import { type ClosingClient, closeClient, stopExtending } from './pull-client.ts';
import { isSubscriptionFault, keepOpen, type PullFault } from './pull-connection.ts';
import { addTo } from './pull-held.ts';

/** One subscription object of the client, with the deliveries that it has brought. */
export interface PullStream extends LiveStream {
  /** `closing`: messages in transit may still arrive. `draining`: it only extends and acks. */
  state(): 'open' | 'closing' | 'draining';
  /** To be called when one of its deliveries is received or settled. */
  count(change: Unacked): void;
  fault(): PullFault | undefined;
  hasReceived(): boolean;
  /** Whether the subscription has message ordering, once Pub/Sub has said so on the stream. */
  toldOrdering(): boolean | undefined;
  /** As `closeClient`. Only the first call has an effect. */
  close(busyMs: number, isConnected?: boolean): ClosingClient;
}

export interface StreamParts {
  readonly system: System;
  readonly log: Log;
  receive(received: PubsubMessage, stream: PullStream): void;
  /** Pub/Sub no longer counts the stream's deliveries. Unless it is closed now, more will arrive. */
  onEnd(stream: PullStream, isFault: boolean): void;
  /** No more messages can arrive on a closed stream. */
  onDraining(stream: PullStream): void;
  /** Its client has sent all acks, and has closed. */
  onClosed(stream: PullStream): void;
}

/**
 * @param subscription not open yet
 * @param limits those of its options; absent for the caller's own object, which may be opened again
 */
export function openStream(
  subscription: PulledSubscription,
  limits: Unacked | undefined,
  parts: StreamParts,
): PullStream {
  const { system, log } = parts;
  const held = { messages: 0, bytes: 0 };
  const onOpen = () => void (limits && readWithoutPause(subscription));
  const connection = keepOpen(subscription, system, log, onOpen);
  let state: ReturnType<PullStream['state']> = 'open';
  let closing: ClosingClient | undefined;
  let hasReceived = false;
  /** The gRPC stream that was open at the last delivery. */
  let source: object | undefined;

  const noteEnd = (error?: unknown) =>
    state === 'open' && parts.onEnd(stream, isSubscriptionFault(error));
  const receive = (received: PubsubMessage) => {
    hasReceived = true;
    connection.received();
    // The client replaces a stream that does not answer its keepalives, and reports nothing.
    const before = source;
    source = grpcStreamOf(subscription);
    const isReplaced = held.messages > 0 && source !== before;
    parts.receive(received, stream);
    if (isReplaced || isBetweenStreams(subscription) || (limits && isOverfull(held, limits)))
      noteEnd();
  };
  const letGoIfDrained = () => {
    if (limits && state === 'draining' && held.messages === 0) stopExtending(subscription);
  };
  const startClosing = (busyMs: number, isConnected?: boolean): ClosingClient => {
    state = 'closing';
    connection.stop();
    const client = closeClient(subscription, system.clock, log, busyMs, isConnected);
    let cancel = () => {};
    const drain = () => {
      if (state !== 'closing') return;
      state = 'draining';
      letGoIfDrained();
      parts.onDraining(stream);
    };
    // The client emits a message one tick after it has read it.
    void Promise.resolve(client.streamsEnded).then(() => {
      if (state === 'closing') cancel = system.clock.after(0, drain);
    });
    const detach = () => {
      cancel();
      drain();
      subscription.off('message', receive);
      parts.onClosed(stream);
    };
    return {
      ...client,
      closed: client.closed.then(detach),
      acksSent: () => client.acksSent().then(detach),
    };
  };
  const stream: PullStream = {
    limits: limits ?? { messages: 0, bytes: 0 },
    held,
    state: () => state,
    count(change) {
      addTo(held, change);
      letGoIfDrained();
    },
    fault: connection.fault,
    hasReceived: () => hasReceived,
    toldOrdering: () => orderingReportedByStream(subscription),
    close: (...how) => (closing ??= startClosing(...how)),
  };
  subscription.on('error', noteEnd);
  subscription.on(
    'debug',
    (event: unknown) => isBetweenStreams(subscription) && noteEnd(Object(event).error),
  );
  subscription.on('message', receive);
  onOpen();
  return stream;
}
