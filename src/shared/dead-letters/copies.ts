import { attribute, deadRecord, hash, type Message } from '../core/message.ts';
import { policy } from '../redrive/parse.ts';

/** The value of `ptk-dead-record` (**wire**). With the source, because whoever forwards a dead letter may keep its attributes. */
export const copyMarkOf = (id: string, source: string): string => `${id} ${hash(source).slice(0, 8)}`;

/** The id of the stored dead letter of which a letter on a topic is a copy, if it says so. */
export function recordIdOfCopy(attributes: Message['attributes']): string | undefined {
  const [mark = '', source = ''] = [attributes[deadRecord], attributes[attribute.deadSource]];
  const [id] = /^[\da-f]{32}/.exec(mark) ?? [];
  // A letter that Pub/Sub's policy has forwarded has failed since it was marked.
  return id !== undefined && mark === copyMarkOf(id, source) && attributes[policy.attempts] === undefined ? id : undefined;
}
