import { attribute, type Message } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { isDeadLetter } from '../../shared/failures/redrive/restore.ts';

type FunctionFacts = {
  /** Whether the subscription has ordering enabled; `undefined` if that is unknown. */
  readonly hasOrdering: boolean | undefined;
  readonly ordersStreams: boolean;
  /** Whether the previous message of the ordering key had a stream; `undefined` if that is unknown. */
  readonly wasInStream?: boolean | undefined;
};

/** The warning for an ordering key that a function cannot honour. */
export function orderingWarningOf(
  { orderingKey, attributes }: Pick<Message, 'orderingKey' | 'attributes'>,
  { hasOrdering, ordersStreams, wasInStream }: FunctionFacts,
): string | undefined {
  if (orderingKey === '') return undefined;
  const stream = attributes[attribute.stream];
  if (ordersStreams && hasOrdering && wasInStream === (stream === undefined))
    return `ordering key not honoured: messages with and without ${attribute.stream} are ordered separately; number all messages of an ordering key, or none`;
  if (ordersStreams && stream !== undefined)
    return stream === orderingKey
      ? undefined
      : `ordering key not honoured: a message with ${attribute.stream} follows only the order of its stream; use the stream's name as the ordering key, or set no ordering key`;
  return hasOrdering === false
    ? 'ordering key not honoured: the subscription has no message ordering; number the messages in a stream, or drain the subscription and create it again with message ordering'
    : undefined;
}

/**
 * Whether only an ordering key could order a message. A dead letter keeps its ordering key, but has
 * already left its order, also if it is redriven outside its stream.
 */
export const reliesOnOrderingKey = (message: Pick<Message, 'attributes'>): boolean =>
  !(attribute.stream in message.attributes) &&
  !(attribute.formerStream in message.attributes) &&
  !isDeadLetter(message);

/** Names the subscription, so that each subscription of a process gets its own warning. */
export const libraryOrderingWarningOf = (subscription: string): string =>
  `ordering key not honoured: the subscription ${shortName(subscription)} has no message ordering; publish with a stream instead, or create a new subscription with message ordering, which cannot be enabled later`;
