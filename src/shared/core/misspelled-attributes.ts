import { attribute, isUnknownAttribute, type Message } from './message.ts';
import { nearestName } from './nearest-name.ts';
import type { Log } from './ports.ts';
import { warnOnce } from './warn-once.ts';

/** What a publisher in another language sets itself. */
const publishersAttributes = [
  attribute.key,
  attribute.delayMs,
  attribute.deliverAt,
  attribute.delayId,
  attribute.cancel,
  attribute.target,
  attribute.stream,
  attribute.sequence,
  attribute.epoch,
];

const prefix = /^ptk[-_.]?/i;
const withoutPrefix = (name: string) => name.replace(prefix, '');

/** The attribute that an unknown name probably stands for. */
export function intendedAttributeOf(name: string): string | undefined {
  // Dead letters have further attributes of the toolkit's own.
  if (!isUnknownAttribute(name) || name.startsWith('ptk-dead-')) return undefined;
  const nearest = nearestName(withoutPrefix(name), publishersAttributes.map(withoutPrefix));
  return nearest && `ptk-${nearest}`;
}

/** An attribute that does not do what its publisher means, and a text that names the fix. */
export type Mistake = { readonly name: string; readonly text: string };

export const misspellingsIn = (attributes: Message['attributes']): Mistake[] =>
  Object.keys(attributes).flatMap((name) => {
    const intended = intendedAttributeOf(name);
    if (!intended || intended in attributes) return [];
    const text = `the attribute ${name.slice(0, 60)} has no effect; its publisher probably means ${intended}, which must be spelled exactly so`;
    return { name, text };
  });

const lettersOf = (name: string) => name.toLowerCase().replace(/[-_. ]/g, '');

/**
 * The first of the toolkit's names that has other separators or another case, such as `ptk_delay_ms`.
 * Unlike a name that is only similar, it cannot be one of the publisher's own.
 */
export const respellingIn = (attributes: Message['attributes']): string | undefined =>
  Object.keys(attributes)
    .filter(isUnknownAttribute)
    .flatMap((name) =>
      publishersAttributes
        .filter((own) => lettersOf(own) === lettersOf(name) && !(own in attributes))
        .map((own) => `the attribute ${name.slice(0, 60)} must be spelled ${own}`),
    )[0];

/** For a consumer, which cannot refuse what another program has published. */
export function warnOfMisspelledAttributes(
  log: Log,
  { attributes }: Pick<Message, 'attributes'>,
): void {
  for (const { text } of misspellingsIn(attributes)) warnOnce(log, text);
}
