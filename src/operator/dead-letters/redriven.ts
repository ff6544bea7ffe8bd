import { attribute } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { isReadable, settledGet } from '../../shared/core/records.ts';
import {
  asTopicLetter,
  importIdOf,
  onceIdOf,
  recordIdOfCopy,
} from '../../shared/failures/dead-letters/copies.ts';
import { retryRequested } from '../../shared/failures/dead-letters/decide.ts';
import { loadMessage } from '../../shared/failures/dead-letters/messages.ts';
import type { LetterStoreParts } from '../../shared/failures/dead-letters/parts.ts';
import { selected } from '../../shared/failures/dead-letters/selecting.ts';
import type {
  DeadLetterRecord,
  ListedDeadLetter,
  RetryOwner,
} from '../../shared/failures/dead-letters/store.ts';
import { type DeadLetterInfo, isSubscription } from '../../shared/failures/redrive/parse.ts';
import type {
  AckHandle,
  DeadLetterMessage,
  DeadLetterSubscription,
} from '../../shared/failures/redrive/subscription.ts';
import type { StoredLetters } from '../redrive/redrive.ts';
import { claimingInOrder, type EndHold, lockDeadLetter, updateDeadLetter } from './changes.ts';
import type { MarkDiscarded } from './discarded.ts';

/**
 * Finds the record, in any state, for a dead letter on a topic: its stored original, or the record
 * that an import wrote.
 * @throws STORE_UNAVAILABLE
 */
export async function findRecord(
  parts: LetterStoreParts,
  letter: DeadLetterMessage,
): Promise<ListedDeadLetter | undefined> {
  for (const id of [recordIdOfCopy(letter.message.attributes) ?? [], importIdOf(letter)].flat()) {
    const found = await settledGet(parts, id);
    if (found) return { ...found, id };
  }
  return undefined;
}

/** Dead letters of one key on one subscription differ in their content, so there are few. */
const maxPerKey = 100;

/**
 * The record of a copy that had no room for `ptk-dead-record`, by its key and content.
 * @throws STORE_UNAVAILABLE
 */
export async function findUnmarked(
  parts: LetterStoreParts,
  { key, source, deadLetter }: DeadLetterInfo,
  state: 'dead' | 'retrying' = 'dead',
): Promise<ListedDeadLetter | undefined> {
  const subscription = isSubscription(source)
    ? { subscription: shortName(source) }
    : { consumer: '' };
  for (const found of await parts.store.page({ state, key, ...subscription }, maxPerKey)) {
    if (!isReadable(found.record) || !found.record.message || found.record.imported) continue;
    const { data, attributes } = (await loadMessage(parts.payloads, found.record.message)).message;
    const isSamePlace =
      attributes[attribute.sequence] === deadLetter.message.attributes[attribute.sequence];
    if (isSamePlace && Buffer.compare(data, deadLetter.message.data) === 0) return found;
  }
  return undefined;
}

type StoreRules = {
  /**
   * This topic's stored dead letters are returned after the subscription's. If unset, only the
   * subscription is read.
   */
  readonly topic: string | undefined;
  /** Nothing is acked. */
  readonly isLooking: boolean;
  /** The copy of a dead letter is acked once its retry is requested, and not only after that retry. */
  readonly acksRetried?: boolean;
  /** Set if resolving a dead letter discards it. */
  readonly markDiscarded?: MarkDiscarded | undefined;
};

export type MergedLetters = StoredLetters & {
  /** The record of a dead letter that was pulled, as it was then. */
  letterOf(info: DeadLetterInfo): ListedDeadLetter | undefined;
  /** Notes a record that was found or written after the pull. */
  note(info: DeadLetterInfo, found: ListedDeadLetter): void;
  /**
   * Requests a stored retry.
   * @param topic the topic of its copy, by which a later redrive finds it; empty if unknown
   * @returns the reason if another command came first
   */
  retry(found: ListedDeadLetter, owner: RetryOwner, topic: string): Promise<string | undefined>;
};

/** A retry that fails publishes no new copy, so only the record has the current reason. */
function withCurrentReason(letter: DeadLetterMessage, record: DeadLetterRecord): DeadLetterMessage {
  const { attributes } = letter.message;
  if (record.starts === 0 || attributes[attribute.deadDetail]?.startsWith('cut, ')) return letter;
  const current = { [attribute.deadReason]: record.reason, [attribute.deadDetail]: record.detail };
  return { ...letter, message: { ...letter.message, attributes: { ...attributes, ...current } } };
}

/**
 * Merges a subscription's dead letters with the store, returning each once. Omits copies of retried
 * or discarded dead letters, and includes those that an import removed from the subscription. Call
 * `release` at the end.
 */
export function withStoredLetters(
  parts: LetterStoreParts,
  subscription: DeadLetterSubscription,
  { topic, isLooking, acksRetried, markDiscarded }: StoreRules,
): DeadLetterSubscription & { readonly stored: MergedLetters } {
  /** Records by the message id of the dead letter that was returned. */
  const records = new Map<string, ListedDeadLetter>();
  /** The last revision that was returned, by record id. */
  const revisions = new Map<string, number>();
  /** The records whose copies may be acked. */
  const obsoleteIds = new Set<string>();
  /** Copies that are not returned, by message id. */
  const hidden = new Map<string, AckHandle & { readonly id: string }>();
  const holds = new Map<string, EndHold>();
  let storedPages: AsyncGenerator<readonly DeadLetterMessage[], undefined> | undefined;

  const remember = (letter: DeadLetterMessage, found: ListedDeadLetter): DeadLetterMessage => {
    const { id, record } = found;
    records.set(letter.messageId, found);
    revisions.set(id, record.rev);
    return { ...letter, onceId: onceIdOf(id, record) };
  };

  const noteIfObsolete = (id: string, { state }: DeadLetterRecord) => {
    if (state === 'closed' || (state === 'retrying' && acksRetried)) obsoleteIds.add(id);
  };

  const shown = (
    letter: DeadLetterMessage,
    found: ListedDeadLetter | undefined,
  ): DeadLetterMessage[] => {
    if (!found || !isReadable(found.record) || records.has(letter.messageId)) return [letter];
    if (found.record.state === 'dead' && revisions.get(found.id) !== found.record.rev)
      return [remember(withCurrentReason(letter, found.record), found)];
    noteIfObsolete(found.id, found.record);
    const { ackId, messageId } = letter;
    hidden.set(messageId, { ackId, messageId, id: found.id });
    return [];
  };

  const pullShown = async (maxMessages: number): Promise<DeadLetterMessage[]> => {
    // Hidden copies are redelivered when their lease expires.
    for (let repeats = 0; repeats <= hidden.size;) {
      const pulled = await subscription.pull(maxMessages);
      if (pulled.length === 0) break;
      repeats = pulled.every(({ messageId }) => hidden.has(messageId))
        ? repeats + pulled.length
        : 0;
      const found = await Promise.all(pulled.map((letter) => findRecord(parts, letter)));
      const letters = pulled.flatMap((letter, index) => shown(letter, found[index]));
      if (letters.length > 0) return letters;
    }
    return [];
  };

  async function* pagesOfTopic(): AsyncGenerator<readonly DeadLetterMessage[], undefined> {
    if (topic === undefined) return;
    for await (const found of selected(parts, { id: undefined, query: { state: 'dead' } })) {
      const { id, record } = found;
      // One at a time: a body may have 10 MB.
      if (!record.message || record.topic !== topic || revisions.has(id)) continue;
      const loaded = await loadMessage(parts.payloads, record.message);
      yield [remember(asTopicLetter(id, record, loaded), found)];
    }
  }

  const claimInOrder = claimingInOrder(parts, {
    isOrdered: !markDiscarded,
    onTaken: noteIfObsolete,
  });

  const ofSubscription = (handles: readonly AckHandle[]) =>
    handles.filter(({ ackId }) => ackId !== '');

  return {
    topicOf: subscription.topicOf,
    async pull(maxMessages) {
      const letters = storedPages ? [] : await pullShown(maxMessages);
      if (letters.length > 0) return letters;
      storedPages ??= pagesOfTopic();
      return (await storedPages.next()).value ?? [];
    },
    async ack(...handles) {
      if (ofSubscription(handles).length > 0) await subscription.ack(...ofSubscription(handles));
    },
    async release(handles) {
      const shownCopies = ofSubscription(handles).map((handle) => ({
        ...handle,
        id: records.get(handle.messageId)?.id ?? '',
      }));
      const copies = [...shownCopies, ...hidden.values()];
      const { obsolete = [], kept = [] } = Object.groupBy(copies, ({ id }) =>
        !isLooking && obsoleteIds.has(id) ? 'obsolete' : 'kept',
      );
      await subscription.release(kept);
      if (obsolete.length > 0) await subscription.ack(...obsolete);
    },
    stored: {
      async hold(info) {
        const { messageId } = info.deadLetter;
        const found = records.get(messageId) ?? (await findUnmarked(parts, info));
        if (!found) return undefined;
        const how = markDiscarded ? 'discarded' : 'redriven';
        const end = await claimInOrder(found, () => lockDeadLetter(parts, found, '', how));
        if (typeof end === 'string') return end;
        remember(info.deadLetter, found);
        holds.set(messageId, async (isResolved) => {
          if (isResolved) await markDiscarded?.(found);
          await end(isResolved);
          if (isResolved) obsoleteIds.add(found.id);
        });
        return undefined;
      },
      recordOf: ({ deadLetter }) => records.get(deadLetter.messageId)?.record,
      letterOf: ({ deadLetter }) => records.get(deadLetter.messageId),
      note: ({ deadLetter }, found) => void remember(deadLetter, found),
      async retry(found, owner, copyTopic) {
        const requested = await claimInOrder(found, () =>
          updateDeadLetter(parts, found, (current) => ({
            ...retryRequested(current),
            ...owner,
            batch: '',
            topic: copyTopic || (current.record.topic ?? ''),
          })),
        );
        if (typeof requested === 'string') return requested;
        if (acksRetried) obsoleteIds.add(found.id);
        return undefined;
      },
      async end({ deadLetter: { messageId } }, isResolved) {
        const end = holds.get(messageId);
        holds.delete(messageId);
        await end?.(isResolved);
      },
    },
  };
}
