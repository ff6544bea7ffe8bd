import { attribute, hash, type Message, type SequenceRef } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { erasableKeysOf } from '../../shared/failures/removed/decide.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import { streamOfTopic } from '../../shared/outbox/decide.ts';

export type EraseTarget = { readonly key: string } | { readonly stream: string };

/** What a record says about its message. */
export type Clues = {
  readonly consumer?: string;
  /** The record's own key, which may come from the consumer's key rule. */
  readonly key?: string | undefined;
  readonly attributes?: Message['attributes'] | undefined;
  readonly messageId?: string | undefined;
  readonly orderingKey?: string | undefined;
  readonly seqRef?: SequenceRef | null | undefined;
};

const forwarder = /~[\da-f]{12}$/;

export type Selection = ReturnType<typeof createSelection>;

/**
 * Recognizes the records of the messages to erase. Not every record names the key or stream, so it
 * also learns the message ids and positions of those that do.
 * @param topics the topics on which a stream may be numbered as `STREAM@TOPIC`
 */
export function createSelection(target: EraseTarget, topics: readonly string[] = []) {
  const named = 'stream' in target ? [target.stream, publishedNameOf(target.stream)] : [];
  const ofTopics = new Set(
    named.flatMap((name) =>
      topics.flatMap((topic) => [
        streamOfTopic(name, topic),
        `${name}@${shortName(topic)}`,
        `${name}@${topic}`,
      ]),
    ),
  );
  const isStream = (name: string | undefined): boolean =>
    name !== undefined &&
    (named.includes(name) || ofTopics.has(name) || ofTopics.has(name.replace(forwarder, '')));
  // The dead letter of a rejected entry has the entry's id, and may have no sequence number.
  const entryPrefixes = named.map((name) => `${hash(name)}~`);
  const isKey = (key: string | undefined): boolean =>
    'key' in target && key !== undefined && erasableKeysOf(key).includes(target.key);

  const streams = new Set<string>();
  const learned = new Set<string>();
  const linkOf = (...parts: readonly unknown[]) => JSON.stringify(parts);
  const positionOf = (consumer: string | undefined, { stream, epoch, sequence }: SequenceRef) =>
    linkOf('position', consumer, stream, epoch, sequence);

  return {
    /** The published names of the streams in which a selected message was found. */
    streams: streams as ReadonlySet<string>,

    /** @param outlivesStream a retry runs the message without its sequence number, so its dedup
     * record may name no stream */
    has(clues: Clues, outlivesStream = false): boolean {
      const { consumer, key, attributes = {}, messageId, seqRef } = clues;
      const hasOrderingKey = 'stream' in target && clues.orderingKey === target.stream;
      const stream = seqRef?.stream ?? attributes[attribute.stream];
      const event = attributes['ce-id'] && `${attributes['ce-source']} ${attributes['ce-id']}`;
      const byId = consumer && messageId ? linkOf('id', consumer, messageId) : undefined;
      const isSelected =
        isStream(stream) ||
        hasOrderingKey ||
        entryPrefixes.some((prefix) => messageId?.startsWith(prefix)) ||
        [key, attributes[attribute.key] ?? event].some(isKey) ||
        (byId !== undefined && learned.has(byId)) ||
        (!stream && !clues.attributes && learned.has(linkOf('key', consumer, key)));
      if (!isSelected) return false;
      if (stream) streams.add(stream);
      // A stream may have any number of messages, and its records name it.
      if (!isStream(stream) && byId) learned.add(byId);
      if (!isStream(stream) && seqRef) learned.add(positionOf(consumer, seqRef));
      if (outlivesStream && key !== undefined) learned.add(linkOf('key', consumer, key));
      return true;
    },

    /** Whether all messages of a stream are selected. */
    isStream,
    hasPosition: (consumer: string, position: SequenceRef): boolean =>
      isStream(position.stream) || learned.has(positionOf(consumer, position)),
    /** The names under which cursors may belong to selected messages. */
    cursorPrefixes: (): string[] => [...new Set([...named, ...streams])],
  };
}
