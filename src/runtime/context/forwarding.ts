import { AsyncLocalStorage } from 'node:async_hooks';
import { forwardedAttributes } from '../../shared/core/forwarded-messages.ts';
import {
  attribute,
  fingerprintOf,
  fittingKey,
  hash,
  type Message,
  positionOf,
} from '../../shared/core/message.ts';
import { bytesOf } from '../../shared/core/message-limits.ts';
import type { Draft } from '../../shared/core/publishing.ts';
import { isTraceAttribute } from '../../shared/core/trace-context.ts';
import { keyUnderSender } from '../../shared/dedup/senders.ts';
import type { Jobs } from '../../shared/execution/executor.ts';
import type { Forward } from './decide-forwarding.ts';
import type { Outgoing } from './message.ts';

type Attributes = Message['attributes'];
type Received = Pick<Message, 'data' | 'attributes'>;
/**
 * A message whose handler is running. `transactionTopics`: where it has forwarded to in its
 * transaction.
 */
type Handled = Received & {
  readonly subscription: string;
  readonly key: string;
  readonly orderingKey: string;
  transactionTopics?: Set<string>;
};

/**
 * The attributes that a publisher may set on purpose. Any other `ptk-*` attribute is a stamp, which
 * only the toolkit sets.
 */
const settable: readonly string[] = [
  attribute.key,
  attribute.deliverAt,
  attribute.delayMs,
  attribute.delayId,
  attribute.cancel,
  attribute.target,
];
const isOurs = (name: string): boolean => name.startsWith('ptk-');
const isStamp = (name: string): boolean => isOurs(name) && !settable.includes(name);

/**
 * A trace context differs from one publish to the next, so it cannot distinguish a copy from an
 * original.
 */
const namesIn = (attributes: Attributes): string[] =>
  Object.keys(attributes).filter((name) => !isTraceAttribute(name));

/**
 * The messages of the handler that is calling. Neither a key nor a copy of attributes says who is
 * publishing: it may be another subscription of the topic, or no handler at all.
 */
const calling = new AsyncLocalStorage<readonly Handled[]>();

/**
 * The `attributes` objects that handlers were given, by any connection, with their subscriptions.
 * Users pass them back to `publish`.
 */
const deliveredAttributes = new WeakMap<object, string>();

/**
 * Distinguishes the attributes of a received message from those that a publisher has set on
 * purpose, and keeps the toolkit's own out of a new message.
 */
export interface Forwarding {
  /** Notes the topic of a subscription, both by their full names, and how long it remembers keys. */
  subscribed(subscription: string, topic: string, keysMs: number): void;
  /** Runs a handler, and remembers its messages meanwhile. */
  handling(jobs: Jobs, handle: () => unknown): Promise<unknown>;
  /**
   * If the caller is the running handler of the message with this key from this topic, for how long
   * its subscription drops a copy.
   */
  dropsCopyForMs(key: string, topic: string): number | undefined;
  /** Whether a running handler received a message with this stream and this ordering key. */
  isReceivedOrder(message: Outgoing): boolean;
  /**
   * The stream that a message's attributes were copied from, if any, and what this connection's
   * handlers are doing with it.
   */
  originOf(message: Outgoing, topic: string, isInTransaction: boolean): CopiedStream | undefined;
  /**
   * The draft without the toolkit's attributes of a received message. Without its own key it gets
   * one that is derived from the received key and its content: the same when the handler runs again,
   * and different for each message that the handler publishes.
   */
  cleaned(copy: Draft, topic: string, given: Outgoing): Draft;
}

type CopiedStream = Pick<Forward, 'source' | 'subscription' | 'isCounterHeld'>;

/** @param withoutReceivedTrace removes the trace context that a handler passes on */
export function createForwarding(
  withoutReceivedTrace: (attributes: Attributes) => Attributes,
): Forwarding {
  const running = new Set<Handled>();
  /** The key of a running message whose `ptk-key` belongs to another sender. */
  const keyUnderSenderOf = (source: Attributes): string | undefined => {
    const { [attribute.sender]: sender, [attribute.key]: key = '' } = source;
    return [...running].find(
      (one) => sender && one.attributes === source && one.key === keyUnderSender(sender, key),
    )?.key;
  };
  const runningWith = (name: string, value: string | undefined) =>
    [...running].filter(({ attributes }) => attributes[name] === value);
  /** The topic of each subscription, by full names. */
  const topics = new Map<string, { readonly topic: string; readonly keysMs: number }>();

  /**
   * The received attributes that a draft has copied, possibly with changes; `undefined` if the
   * publisher set them deliberately.
   */
  const sourceOf = (
    { data }: Draft,
    attributes: Attributes,
    given: Outgoing,
  ): Attributes | undefined => {
    const withKey = runningWith(attribute.key, attributes[attribute.key]);
    const stamps = Object.keys(attributes).filter(isStamp);
    if (stamps.length === 0) {
      if (deliveredAttributes.has(Object(given.attributes))) return attributes;
      const copied = withKey.find((message) =>
        namesIn(message.attributes).every((name) => name in attributes),
      );
      return copied && !mayBeRetry({ data: bytesOf(data), attributes }, given, copied)
        ? copied.attributes
        : undefined;
    }
    // An origin time identifies a message even if the handler has replaced its key.
    const candidates = attribute.originTime in attributes ? [...withKey, ...running] : withKey;
    const copied = candidates.find((message) =>
      stamps.every((name) => message.attributes[name] === attributes[name]),
    );
    return copied?.attributes ?? { [attribute.key]: attributes[attribute.key] ?? '' };
  };

  return {
    subscribed: (subscription, topic, keysMs) => void topics.set(subscription, { topic, keysMs }),
    dropsCopyForMs(key, topic) {
      const own = calling.getStore()?.find((one) => running.has(one) && one.key === key);
      const known = own && topics.get(own.subscription);
      return known?.topic === topic ? known.keysMs : undefined;
    },
    isReceivedOrder: ({ stream, orderingKey }: Outgoing): boolean =>
      runningWith(attribute.stream, stream).some((one) => one.orderingKey === orderingKey),

    originOf({ attributes }: Outgoing, topic: string, isInTransaction: boolean) {
      const source = attributes && positionOf({ attributes }).stream;
      if (!attributes || !source) return undefined;
      const handled = runningWith(attribute.stream, source);
      const own = handled.find(
        ({ subscription }) => subscription === calling.getStore()?.[0]?.subscription,
      );
      if (isInTransaction)
        for (const one of handled)
          one.transactionTopics = new Set(one.transactionTopics).add(topic);
      return {
        source,
        subscription: deliveredAttributes.get(attributes) ?? (own ?? handled[0])?.subscription,
        isCounterHeld: !isInTransaction && handled.some((one) => one.transactionTopics?.has(topic)),
      };
    },

    async handling(jobs: Jobs, handle: () => unknown): Promise<unknown> {
      const handled = jobs.map(
        ({ message, input: { data, attributes, subscription } = message, key = '' }): Handled => {
          deliveredAttributes.set(attributes, subscription);
          return { data, attributes, subscription, key, orderingKey: message.orderingKey };
        },
      );
      for (const one of handled) running.add(one);
      try {
        return await calling.run(handled, handle);
      } finally {
        for (const one of handled) running.delete(one);
      }
    },

    cleaned(copy: Draft, topic: string, given: Outgoing): Draft {
      const attributes = copy.attributes && withoutReceivedTrace(copy.attributes);
      const draft = attributes ? { ...copy, attributes } : copy;
      const source =
        attributes && Object.keys(attributes).some(isOurs) && sourceOf(draft, attributes, given);
      // Protection: the toolkit's own attributes are not forwarded.
      if (!source) return draft;
      const { stream, orderingKey, id, delayMs, deliverAt } = given;
      const own = Object.fromEntries(
        Object.entries(forwardedAttributes(attributes)).filter(
          ([name, value]) => !isOurs(name) || (!isStamp(name) && value !== source[name]),
        ),
      );
      const when = [
        id,
        delayMs,
        deliverAt,
        own[attribute.delayMs],
        own[attribute.deliverAt],
        own[attribute.delayId],
      ];
      // A message that is delayed again continues its delay count.
      const count = when.some((one) => one !== undefined) && attributes[attribute.delayCount];
      const kept = {
        ...draft,
        attributes: { ...own, ...(count && { [attribute.delayCount]: count }) },
      };
      const received =
        keyUnderSenderOf(source) ?? attributes[attribute.key] ?? positionKeyOf(attributes);
      if (!received || draft.key !== undefined || attribute.key in own) return kept;
      const content = fingerprintOf({ data: bytesOf(draft.data), attributes: own });
      const parts = [topic, own[attribute.target], stream, orderingKey, when, content];
      // Appended only if it is set, because the keys of other messages are stored and must not change.
      if (attribute.cancel in own) parts.push(own[attribute.cancel]);
      const digest = hash(JSON.stringify(parts));
      return { ...kept, key: fittingKey(`${received}/${digest.slice(0, 16)}`) };
    },
  };
}

/** Identifies a stream message whose publisher set no key. */
function positionKeyOf(attributes: Attributes): string | undefined {
  const { stream, sequence } = positionOf({ attributes });
  return stream && `${stream}/${attributes[attribute.epoch] ?? ''}/${sequence}`;
}

/**
 * A message identical to one being handled may be a retry by its publisher, and must then keep its
 * key.
 */
const mayBeRetry = (
  draft: Received,
  { stream, id, delayMs, deliverAt }: Outgoing,
  message: Received,
): boolean =>
  [stream, id, delayMs, deliverAt].every((one) => one === undefined) &&
  namesIn(draft.attributes).length === namesIn(message.attributes).length &&
  fingerprintOf(draft) === fingerprintOf(message);
