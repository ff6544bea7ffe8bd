import { dueOf } from '../core/due.ts';
import { attribute, type OutgoingMessage } from '../core/message.ts';
import { onwardAttributes } from '../core/onward.ts';
import { type Case, ownTopicOf, policy } from './case.ts';

/** Why and where it died, how often it went round, and that its due time counts from its publish time, which will be another. */
const ofTheLetter = /^(ptk-dead-|CloudPubSubDeadLetter|ptk-delay-passes$|ptk-delay-from$)/;
const ofTheNumber: readonly string[] = [attribute.stream, attribute.sequence, attribute.epoch];

/**
 * The message as it was before it died, known by the key that it had and judged by when it was first published, so that what is sent again
 * twice is the same message.
 */
export function revived(found: Case): OutgoingMessage {
  const { letter, key, originId, firstPublishedMs } = found;
  const isThere = ownTopicOf(found) !== undefined;
  const own = Object.entries(onwardAttributes(letter.message.attributes)).filter(
    ([name]) => !ofTheLetter.test(name) && !(isThere && name === attribute.target),
  );
  const known = {
    ...Object.fromEntries(own),
    ...(key !== '' && { [attribute.key]: key }),
    [attribute.originId]: originId,
    ...(firstPublishedMs !== undefined && { [attribute.originTime]: new Date(firstPublishedMs).toISOString() }),
  };
  return { ...letter.message, attributes: asScheduledFirst(known, found) };
}

/**
 * When a message with a `ptk-delay-id` was first published to its subscription, and which that is (**wire**): what Pub/Sub writes down is that of the
 * last redrive once it has given the message up again.
 */
const redriven = 'ptk-redriven';

/** A delay counts from the first publication, and what was scheduled or cancelled under the id since then is the later word. */
function asScheduledFirst(attributes: Record<string, string>, { letter, source, firstPublishedMs }: Case): Record<string, string> {
  if (firstPublishedMs === undefined) return attributes;
  const { [attribute.delayMs]: _, ...others } = attributes;
  const dueAtMs = countedFrom(firstPublishedMs, attributes);
  const due = dueAtMs === undefined ? attributes : { ...others, [attribute.deliverAt]: new Date(dueAtMs).toISOString() };
  if (attributes[attribute.delayId] === undefined) return due;
  const [before = '', at] = attributes[redriven]?.split(' ') ?? [];
  const here = letter.message.attributes[policy.publishTime] ?? new Date(firstPublishedMs).toISOString();
  const publishTime = at === source ? before : here;
  return { ...due, [redriven]: `${publishTime} ${source}`, [policy.subscription]: source, [policy.publishTime]: publishTime };
}

/** When a delay ends; `undefined` for a due time that is an instant, or that cannot be read. */
function countedFrom(publishTimeMs: number, attributes: Record<string, string>): number | undefined {
  const isDelay = attributes[attribute.delayMs] !== undefined || /^p/i.test(attributes[attribute.deliverAt] ?? '');
  try {
    return isDelay ? dueOf({ attributes, publishTimeMs })?.dueAtMs : undefined;
  } catch {
    return undefined;
  }
}

export const withoutNumber = (message: OutgoingMessage): OutgoingMessage => ({
  ...message,
  attributes: Object.fromEntries(Object.entries(message.attributes).filter(([name]) => !ofTheNumber.includes(name))),
});

/** Why a letter holds nothing that could be sent. */
export function emptiness({ letter, detail, isNumberOver }: Case): string | undefined {
  if (isNumberOver && letter.message.attributes[attribute.tombstone] !== undefined)
    return 'it only took the place of a number, and holds no message';
  return detail.startsWith('cut, ') ? `it is not whole: ${detail}` : undefined;
}
