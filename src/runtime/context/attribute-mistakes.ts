import { BoundedCache } from '../../shared/core/bounded-cache.ts';
import { isTimeAsDelay } from '../../shared/core/due.ts';
import { malformed } from '../../shared/core/errors.ts';
import {
  attribute,
  isUnknownAttribute,
  type Message,
  positionOf,
} from '../../shared/core/message.ts';
import { type Mistake, misspellingsIn } from '../../shared/core/misspelled-attributes.ts';
import { isInstruction, removedInstructionsOf } from '../../shared/delay/attributes.ts';

type Attributes = Message['attributes'];

/**
 * The names of the received attributes that `publish` would refuse. They are shared
 * by all connections, because a program may copy attributes, and pass them on later or elsewhere.
 * The cache is bounded, because other publishers choose the names.
 */
const receivedNames = new BoundedCache<string, true>(1_000);

const lacksPosition = (attributes: Attributes): boolean =>
  attribute.stream in attributes && !positionOf({ attributes }).stream;

/** Lets the program pass on these attributes, whatever is wrong with them. */
export function noteReceived(attributes: Attributes): void {
  for (const name in attributes)
    if (
      name === attribute.stream
        ? lacksPosition(attributes)
        : isUnknownAttribute(name) || isInstruction(name)
    )
      receivedNames.set(name, true);
}

/**
 * Refuses an attribute of the publisher's own that would be ignored or misread.
 * @param isDelayed whether the library delays the message, rather than the delay function
 * @throws MALFORMED_MESSAGE
 */
export function checkOwnAttributes(
  attributes: Attributes | undefined,
  { hasStream, isDelayed }: { readonly hasStream: boolean; readonly isDelayed: boolean },
): void {
  if (!attributes) return;
  const mistakes: Mistake[] = misspellingsIn(attributes);
  if (isDelayed) mistakes.push(...removedInstructionsOf(attributes));
  if (!hasStream && lacksPosition(attributes))
    mistakes.push({
      name: attribute.stream,
      text: `the attribute ${attribute.stream} has no effect without a valid ${attribute.sequence} and ${attribute.epoch}; set the option stream instead`,
    });
  if (isTimeAsDelay(Number(attributes[attribute.delayMs])))
    mistakes.push({
      name: attribute.delayMs,
      text: `${attribute.delayMs} is over 30 years, because it counts from the publish time; pass a time as ${attribute.deliverAt}`,
    });
  const own = mistakes.find(({ name }) => !receivedNames.has(name));
  if (own) throw malformed(own.text);
}
