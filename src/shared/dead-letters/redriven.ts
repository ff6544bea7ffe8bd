import { attribute } from '../core/message.ts';
import { isReadable, settledPut } from '../core/records.ts';
import { type DeadLetterInfo, isSubscription } from '../redrive/parse.ts';
import { closed, heldMs } from './decide.ts';
import { loadMessage } from './messages.ts';
import type { DeadLetterParts } from './parts.ts';
import type { ListedDeadLetter } from './store.ts';

/** Dead letters of one key on one subscription differ in their content, so there are few. */
const mostPerKey = 100;

/**
 * Finds the record of a dead letter that `redrive` takes from a topic. If it stayed, a retry could run the message again once its key has expired.
 * @returns closes the record, unless it has changed since
 * @throws STORE_UNAVAILABLE
 */
export async function findStoredCopy(parts: DeadLetterParts, { key, source, deadLetter }: DeadLetterInfo): Promise<() => Promise<void>> {
  const subscription = isSubscription(source) ? { subscription: source.slice(source.lastIndexOf('/') + 1) } : { consumer: '' };
  const copies: ListedDeadLetter[] = [];
  for (const found of await parts.store.page({ state: 'dead', key, ...subscription }, mostPerKey)) {
    if (!isReadable(found.record) || !found.record.message || heldMs(found) > 0) continue;
    const { data, attributes } = (await loadMessage(parts.payloads, found.record.message)).message;
    const isSamePlace = attributes[attribute.sequence] === deadLetter.message.attributes[attribute.sequence];
    if (isSamePlace && Buffer.compare(data, deadLetter.message.data) === 0) copies.push(found);
  }
  return async () => {
    for (const { id, record, version } of copies) {
      const last = closed({ ...record, rev: record.rev + 1, opId: parts.system.randomId() });
      await settledPut(parts, id, last, version, last.keepMs);
    }
  };
}
