import { malformed } from '../core/errors.ts';
import { attribute, fingerprintOf, hash, type Message, type OutgoingMessage } from '../core/message.ts';

type Attributes = Pick<Message, 'attributes'>;

export type Targets = {
  /** Where messages go once they are due, short or full. */
  readonly finalTopic: string;
  /** Other topics that a message may name as its target; `any` where the program names it, and not who publishes. */
  readonly targets?: readonly string[] | 'any';
};

/** The topic that a message names as its target, or else the final one; `undefined` where it may not go there. */
export function allowedTarget({ attributes }: Attributes, { finalTopic, targets = [] }: Targets): string | undefined {
  const named = attributes[attribute.target] ?? finalTopic;
  if (targets === 'any') return named;
  return [finalTopic, ...targets].find((topic) => topic === named || topic.slice(topic.lastIndexOf('/') + 1) === named);
}

/**
 * The topic that a message goes to.
 * @throws MALFORMED_MESSAGE naming what is allowed
 */
export function targetOf(message: Attributes, targets: Targets): string {
  const allowed = allowedTarget(message, targets);
  if (allowed !== undefined) return allowed;
  const named = JSON.stringify(message.attributes[attribute.target]?.slice(0, 100));
  throw malformed(`${attribute.target} is ${named}; it must be one of ${[targets.finalTopic, ...(targets.targets ?? [])].join(', ')}`);
}

/** These tell the delay function where and when a message goes. They do not travel on, or the message would be delayed again. */
const instructions: readonly string[] = [attribute.deliverAt, attribute.delayMs, attribute.delayFrom, attribute.delayId, attribute.target];

export const withoutInstructions = (message: OutgoingMessage): OutgoingMessage => ({
  ...message,
  attributes: Object.fromEntries(Object.entries(message.attributes).filter(([name]) => !instructions.includes(name))),
});

/** The message as it is published when it is due: delayed once more than before, and with the attributes given. */
export function released(message: OutgoingMessage, given: OutgoingMessage['attributes'] = {}): OutgoingMessage {
  const { attributes, ...rest } = withoutInstructions(message);
  const count = Number(attributes[attribute.delayCount] ?? 0) + 1;
  return { ...rest, attributes: { ...attributes, [attribute.delayCount]: String(count), ...given } };
}

/** What a publisher's retry has in common with the message that it repeats, beside key and due time: body, own attributes, ordering key and number. */
export const contentOf = (message: OutgoingMessage): string => {
  const { [attribute.stream]: stream, [attribute.epoch]: epoch, [attribute.sequence]: sequence } = message.attributes;
  return hash(JSON.stringify([fingerprintOf(message), message.orderingKey, stream, epoch, sequence]));
};

export function countIn({ attributes }: Attributes, name: string, absent = '0'): string {
  const count = attributes[name] ?? absent;
  // A count below 0 would let a message go round in circles for as long.
  if (!/^\d{1,9}$/.test(count)) throw malformed(`${name} is no whole number from 0`);
  return count;
}

/**
 * How often a message was delayed before, as its attribute says.
 * @throws MALFORMED_MESSAGE
 */
export const delayCountOf = (message: Attributes): string => countIn(message, attribute.delayCount);
