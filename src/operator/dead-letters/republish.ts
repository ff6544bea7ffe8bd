import { rethrowUnless, textOf } from '../../shared/core/errors.ts';
import { attribute, keyOrIdOf, type Message } from '../../shared/core/message.ts';
import { withoutSequence } from '../../shared/failures/redrive/restore.ts';
import { createSendNext, type SendNextParts } from '../redrive/send-next.ts';

/**
 * Publishes a delayed message that became a dead letter to its target.
 * @param deadLetterId a message of a stream gets one new sequence number for each such id
 * @returns why it cannot be published, if so
 * @throws SERVICE_UNAVAILABLE, STORE_UNAVAILABLE
 */
export type Republish = (message: Message, deadLetterId: string) => Promise<string | undefined>;

/** @param finalTopic the target of a message that names none; may be empty */
export function createRepublish(parts: SendNextParts, finalTopic: string): Republish {
  const sendNext = createSendNext(parts);
  return async (letter, deadLetterId) => {
    const {
      [attribute.target]: topic = finalTopic,
      [attribute.deliverAt]: deliverAt = '',
      ...own
    } = letter.attributes;

    if (Object.keys(letter.attributes).length === 0)
      return 'it holds a task body instead of a message';
    if (own[attribute.tombstone] !== undefined)
      return 'it is a tombstone for a sequence number, and holds no message';
    if (topic === '') return 'it names no topic, and FINAL_TOPIC is not set';
    if (Date.parse(deliverAt) > parts.system.clock.nowMs())
      return `it is not due before ${deliverAt}`;
    const { data, orderingKey } = letter;
    // The release service has published a tombstone for the original sequence number.
    const message = withoutSequence({
      data,
      attributes: { ...own, [attribute.key]: keyOrIdOf(letter) },
      ...(orderingKey && { orderingKey }),
    });
    const stream = own[attribute.stream];
    const next = stream ? await sendNext({ message, stream, deadLetterId, topic }) : undefined;
    if (next && next.kind !== 'unnumbered') return next.kind === 'sent' ? undefined : next.why;
    try {
      await parts.publisher.publish(topic, [message]);
      return undefined;
    } catch (error) {
      rethrowUnless(error, 'REFUSED');
      return textOf(error);
    }
  };
}
