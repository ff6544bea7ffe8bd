import { EventEmitter } from 'node:events';
import type { Message } from '../../../src/shared/core/message.ts';
import type { PulledSubscription } from '../../../src/shared/core/pubsub-client.ts';
import type { Machine } from '../engine/machine.ts';
import { maxExtensionMs } from '../toolkit/settings.ts';
import type { Answer, Broker, Receiver } from './pubsub.ts';
import { createAckBatches } from './pubsub-acks.ts';
import { createPullStream, type PullStream } from './pubsub-stream.ts';

/** The client's default for `batching.maxMilliseconds`. */
const defaultAckDelayMs = 100;
const reopenMs = 100;
/** A closing client keeps this much of its timeout for its last nacks. */
const finalNackMs = 1_000;
/** Node fires a longer timer after one millisecond. */
const longestTimerMs = 2 ** 31 - 1;
const [shortestStreamMs, longestStreamMs] = [60_000, 90_000];

export interface ClientSettings {
  /**
   * The client's default limit on unacked messages; without it there is no limit, and acks arrive
   * at once.
   */
  readonly flowControl?: number | undefined;
  /** The client's default for `maxExtensionTime`; 12 minutes by default. */
  readonly extensionMs?: number | undefined;
  /** Whether Pub/Sub leaves the client's streams open. */
  readonly keepsStreams?: boolean | undefined;
}

export interface ClientParts extends ClientSettings {
  readonly broker: Broker;
  readonly machine: Machine;
  reasonFor(messageId: string): string | undefined;
}

interface Duration {
  readonly milliseconds: number;
}

interface SubscriberOptions {
  readonly flowControl?: { readonly maxMessages?: number; readonly maxBytes?: number };
  readonly batching?: { readonly maxMilliseconds?: number };
  readonly maxExtensionTime?: Duration;
  readonly closeOptions?: { readonly timeout?: Duration };
}

/**
 * Google's client on one machine. Half of the machines have the newest version, which stops reading
 * a stream at its flow control limit. The others have the oldest supported one, which reads on.
 * @returns a function that creates a subscription object
 */
export function pubsubClient(parts: ClientParts): (name: string) => PulledSubscription {
  const dice = parts.machine.diceOf('Pub/Sub client');
  const pauses = dice.isBelow(0.5);
  const lifetimeMs = () =>
    parts.keepsStreams
      ? undefined
      : shortestStreamMs + dice.below(longestStreamMs - shortestStreamMs);
  return (name) => streamingPull(name, { ...parts, pauses, lifetimeMs });
}

interface PullParts extends ClientParts {
  readonly pauses: boolean;
  lifetimeMs(): number | undefined;
}

/**
 * A subscription of Google's client, as `startPull` uses it. It extends the ack deadline of each
 * delivery that it has read while its machine runs, and opens a new stream when Pub/Sub ends one.
 */
function streamingPull(name: string, parts: PullParts): PulledSubscription {
  const { broker, machine, flowControl, pauses } = parts;
  const { clock } = machine.system;
  const events = new EventEmitter();
  let ackDelayMs = defaultAckDelayMs;
  let extensionMs = parts.extensionMs ?? maxExtensionMs;
  let closeTimeoutMs = Number.POSITIVE_INFINITY;
  const acks = flowControl ? createAckBatches(machine, () => ackDelayMs) : undefined;
  /** The client's private list of gRPC streams, through which the toolkit half-closes them. */
  const trackers: { stream: PullStream['call'] | undefined }[] = [];
  /** Set if the caller has changed it apart from the limit of Pub/Sub. */
  let pausesAt: number | undefined;
  const subscriber = {
    maxMessages: flowControl,
    maxBytes: flowControl && 100_000_000,
    _stream: { _streams: trackers },
    _inventory: {
      setOptions({ maxMessages }: { readonly maxMessages: number }) {
        pausesAt = maxMessages;
      },
    },
  };
  /** The latest stream, until the subscription is closed. */
  let current: PullStream | undefined;
  /** How often the caller has opened the subscription. */
  let openings = 0;
  /** `connect` resumes on a new object. Here this one is reused, so its next stream outlives a close. */
  let outlivesClose = false;
  let cancelReopening = () => {};
  /** The nack of each delivery that has no answer yet. */
  const unanswered = new Set<() => void>();
  /** The deliveries that count towards the limit, on whichever stream they came. */
  let held = 0;

  const emit = (message: Message, answer: Answer): void => {
    const { messageId, data, attributes, orderingKey, publishTimeMs = 0 } = message;
    const later = acks?.expect();
    const weight = Number(isLimited(message));
    held += weight;
    const send = (kind: 'ack' | 'nack') => {
      if (!unanswered.delete(nack)) return;
      const reason = parts.reasonFor(messageId);
      const arrive = () => {
        answer(kind, reason);
        held -= weight;
        current?.resume();
      };
      if (later) later(arrive);
      else arrive();
    };
    const nack = () => send('nack');
    unanswered.add(nack);
    events.emit('message', {
      id: messageId,
      data: Buffer.from(data),
      attributes,
      orderingKey,
      deliveryAttempt: message.deliveryAttempt,
      publishTime: new Date(publishTimeMs),
      received: clock.nowMs(),
      async ackWithResponse() {
        send('ack');
        return 'SUCCESS';
      },
      nack,
    });
  };

  const openStream = (replaces?: Receiver): void => {
    const opening = openings;
    const { maxMessages = Number.POSITIVE_INFINITY } = subscriber;
    const stream = createPullStream({
      broker,
      name,
      machine,
      replaces,
      maxMessages,
      extendsForMs: extensionMs,
      lifetimeMs: parts.lifetimeMs(),
      mayRead: (message) => !pauses || !isLimited(message) || held < (pausesAt ?? maxMessages),
      // What was in transit at a close does not arrive after the next opening.
      onData: (message, answer) => opening === openings && emit(message, answer),
    });
    const tracker: (typeof trackers)[number] = { stream: stream.call };
    current = stream;
    trackers[0] = tracker;
    stream.call.once('status', () => {
      if (current !== stream || stream.isHalfClosed()) return;
      stream.dropUnread();
      tracker.stream = undefined;
      cancelReopening = clock.after(reopenMs, () => openStream(stream.receiver));
      events.emit('debug', {
        message: 'Subscriber stream 0 has ended with status 14; will be retried.',
        error: Object.assign(new Error('the server closes; open the stream again'), { code: 14 }),
      });
    });
  };
  const open = (): void => {
    if (current && !current.isHalfClosed()) return;
    outlivesClose = current !== undefined;
    openings += 1;
    openStream();
  };

  /** Waits for the answers. After its timeout the client nacks the rest, and drops later acks. */
  const drain = async (allSent: () => Promise<void>): Promise<void> => {
    const waitMs = Math.min(closeTimeoutMs, extensionMs) - finalNackMs;
    const cancel = clock.after(waitMs > longestTimerMs ? 1 : waitMs, () => {
      for (const nack of unanswered) nack();
    });
    await allSent();
    cancel();
    events.emit('close');
  };

  const internals = { _subscriber: subscriber };
  return {
    ...internals,
    name,
    open,
    on(event, listener) {
      events.on(event, listener as () => void);
      if (event === 'message') open();
    },
    off: (event, listener) => events.off(event, listener as () => void),
    setOptions(options: SubscriberOptions) {
      subscriber.maxMessages = options.flowControl?.maxMessages ?? subscriber.maxMessages;
      subscriber.maxBytes = options.flowControl?.maxBytes ?? subscriber.maxBytes;
      ackDelayMs = options.batching?.maxMilliseconds ?? ackDelayMs;
      extensionMs = options.maxExtensionTime?.milliseconds ?? extensionMs;
      closeTimeoutMs = options.closeOptions?.timeout?.milliseconds ?? Number.POSITIVE_INFINITY;
    },
    async close() {
      const isReopened = outlivesClose && !current?.isHalfClosed();
      outlivesClose = false;
      if (isReopened) return;
      cancelReopening();
      current?.cancel();
      current = undefined;
      trackers.length = 0;
      if (acks) await drain(acks.allSent);
    },
  };
}

/** The simulated Pub/Sub sends the messages of ordering keys regardless of flow control. */
const isLimited = ({ orderingKey }: Message): boolean => orderingKey === '';
