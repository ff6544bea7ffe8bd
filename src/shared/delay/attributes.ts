import { isTimeAsDelay } from '../core/due.ts';
import { malformed } from '../core/errors.ts';
import {
  attribute,
  filterAttributes,
  fingerprintOf,
  hash,
  type Message,
  type OutgoingMessage,
} from '../core/message.ts';
import type { Mistake } from '../core/misspelled-attributes.ts';
import { shortName } from '../core/names.ts';
import type { Log } from '../core/ports.ts';
import { warnOnce } from '../core/warn-once.ts';

type Attributes = Pick<Message, 'attributes'>;

export type Targets = {
  /** The default topic for messages that are due, as a short or full name. */
  readonly finalTopic: string;
  /**
   * Other topics that a message may name as its target. Use `any` if your program chooses the
   * target, rather than external publishers.
   */
  readonly targets?: readonly string[] | 'any';
};

/**
 * The message's target topic, by default `finalTopic`; `undefined` if the target is not allowed.
 */
export function allowedTarget(
  { attributes }: Attributes,
  { finalTopic, targets = [] }: Targets,
): string | undefined {
  const named = attributes[attribute.target] ?? finalTopic;
  if (targets === 'any') return named;
  return [finalTopic, ...targets].find((topic) => topic === named || shortName(topic) === named);
}

/**
 * The topic to which a delayed message is published.
 * @throws MALFORMED_MESSAGE if the target is not allowed; the message names the allowed targets
 */
export function targetOf(message: Attributes, targets: Targets): string {
  const allowed = allowedTarget(message, targets);
  if (allowed !== undefined) return allowed;
  const named = JSON.stringify(message.attributes[attribute.target]?.slice(0, 100));
  throw malformed(
    `${attribute.target} is ${named}; it must be one of ${[...new Set([targets.finalTopic, ...(targets.targets ?? [])])].join(', ')}`,
  );
}

/**
 * Instructions for the delay function. They are removed on release, or the message would be delayed
 * again.
 */
const instructions: readonly string[] = [
  attribute.deliverAt,
  attribute.delayMs,
  attribute.delayFrom,
  attribute.delayId,
  attribute.target,
];

export const isInstruction = (name: string): boolean => instructions.includes(name);

export const withoutInstructions = (message: OutgoingMessage): OutgoingMessage => ({
  ...message,
  attributes: filterAttributes(message.attributes, (name) => !isInstruction(name)),
});

/** The instructions that a message loses if it is scheduled without the delay function. */
export const removedInstructionsOf = (attributes: Message['attributes']): Mistake[] =>
  instructions
    .filter((name) => attributes[name] !== undefined && name !== attribute.delayFrom)
    .map((name) => ({
      name,
      text: `the attribute ${name} has no effect on a message that the library delays; use only the call's options, or publish the message to the delay function's topic with only the attributes`,
    }));

/** For the delay function and routes, which would hold such a message for decades. */
export function warnOfTimeAsDelay(log: Log, { attributes }: Attributes): void {
  if (isTimeAsDelay(Number(attributes[attribute.delayMs])))
    warnOnce(
      log,
      `${attribute.delayMs} is over 30 years, because it counts from the publish time; pass a time as ${attribute.deliverAt}`,
    );
}

/** For a consumer that is not the delay function, and does not pass messages on to that function. */
export function warnOfUnreadInstructions(
  log: Log,
  { attributes }: Attributes,
  otherFix = '',
): void {
  for (const name of [attribute.delayId, attribute.target])
    if (name in attributes)
      warnOnce(
        log,
        `${name} has no effect here; publish the message to the delay function's topic${otherFix}`,
      );
}

/**
 * The message to publish when it is due, with its delay count incremented and the given attributes
 * added.
 */
export function messageToRelease(
  message: OutgoingMessage,
  given: OutgoingMessage['attributes'] = {},
): OutgoingMessage {
  const { attributes, ...rest } = withoutInstructions(message);
  const count = Number(attributes[attribute.delayCount] ?? 0) + 1;
  return {
    ...rest,
    attributes: { ...attributes, [attribute.delayCount]: String(count), ...given },
  };
}

/**
 * A digest of what a publisher's retry repeats besides key and due time: body, user attributes,
 * ordering key and sequence number.
 */
export const contentOf = (message: OutgoingMessage): string => {
  const place = [attribute.stream, attribute.epoch, attribute.sequence].map(
    (name) => message.attributes[name],
  );
  return hash(JSON.stringify([fingerprintOf(message), message.orderingKey, ...place]));
};

export function countIn({ attributes }: Attributes, name: string, absent = '0'): string {
  const count = attributes[name] ?? absent;
  // A negative count would let a message loop beyond the limit.
  if (!/^\d{1,9}$/.test(count)) throw malformed(`${name} must be an integer from 0 to 999999999`);
  return count;
}

/**
 * How many times the message was delayed before.
 * @throws MALFORMED_MESSAGE
 */
export const delayCountOf = (message: Attributes): string => countIn(message, attribute.delayCount);

/** Begins the reason why the delay function refuses an ordering key (**wire**). */
export const unorderedDelay = 'the delay function cannot keep the order of an ordering key';

/**
 * Tasks run in any order, and even a message without a delay could overtake an earlier one. A stream
 * is sorted afterwards, and a message that was redriven outside its stream has left its order.
 * @throws MALFORMED_MESSAGE
 */
export function refuseOrderingKey({ orderingKey, attributes }: Message): void {
  if (!orderingKey || attribute.stream in attributes || attribute.formerStream in attributes)
    return;
  throw malformed(
    `${unorderedDelay}; number the messages with ${attribute.stream} and ${attribute.sequence}, publish them to the topic after the delay function, or remove the ordering key. A retry of this dead letter removes it`,
  );
}
