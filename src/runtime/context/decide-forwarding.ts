import { attribute, encodeName, hash } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import type { Unnumbered } from '../../shared/outbox/decide.ts';

/** A message without a `stream` option whose attributes were copied from a message of `source`. */
export type Forward = {
  readonly source: string;
  /** The full name of the destination. */
  readonly topic: string;
  readonly projectId: string;
  readonly orderingKey: string | undefined;
  readonly isDelayed: boolean;
  /**
   * The full name of the subscription, if a handler of this connection received the original. The
   * calls are then in order.
   */
  readonly subscription: string | undefined;
  /**
   * The handler's transaction may hold the derived stream's counter, and this message is not part
   * of that transaction.
   */
  readonly isCounterHeld: boolean;
};

/** Names grow with each hop, and must fit into a document id together with a consumer's name. */
const longestEncodedName = 500;

/**
 * The stream in which a forwarded message keeps its order (**wire**), or why it is published
 * without one.
 */
export function decideForward(
  forward: Forward,
): { readonly stream: string } | { readonly unorderedBecause: string } {
  const { source, topic, projectId, orderingKey, subscription } = forward;
  if (subscription === undefined)
    return { unorderedBecause: 'it was not published by a handler of this connection' };
  if (forward.isDelayed)
    return { unorderedBecause: 'it is delayed, and would hold up the messages after it' };
  if (orderingKey && orderingKey !== source)
    return { unorderedBecause: 'it has an orderingKey of its own' };
  if (forward.isCounterHeld)
    return { unorderedBecause: 'its handler also forwards to that topic in a transaction' };
  const destination = topic.startsWith(`projects/${projectId}/`) ? shortName(topic) : topic;
  // Two services may forward one stream to one topic, each with a counter in its own database.
  const stream = `${source}@${destination}~${hash(subscription).slice(0, 12)}`;
  return {
    stream:
      encodeName(stream, attribute.stream).length > longestEncodedName
        ? `forwarded-${hash(stream)}`
        : stream,
  };
}

/**
 * The same message under an outbox key that includes its data. Its publisher did not ask for a
 * stream, so a reused key is not an error: the message gets the next sequence number, and the
 * subscriber reports the conflict.
 */
export const keyedByData = (one: Unnumbered): Unnumbered => ({
  ...one,
  key: hash(JSON.stringify([one.key, one.fingerprint])),
});
