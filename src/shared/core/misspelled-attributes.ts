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

/** For a consumer, which cannot refuse what another program has published. */
export function warnOfMisspelledAttributes(
  log: Log,
  { attributes }: Pick<Message, 'attributes'>,
): void {
  for (const { text } of misspellingsIn(attributes)) warnOnce(log, text);
}
