import { errorCodeOf, ToolkitError, textOf } from '../core/errors.ts';
import { attribute, checkedKey, type OutgoingMessage } from '../core/message.ts';
import { publishTombstone } from '../core/onward.ts';
import type { Log, Publisher, System } from '../core/ports.ts';
import type { Entry } from '../outbox/decide.ts';
import { createNumbering } from '../outbox/numbering.ts';
import { outboxOptions } from '../outbox/options.ts';
import { refuseTooLarge } from '../outbox/outbox.ts';
import { tombstoneOfEntry } from '../outbox/publishing.ts';
import { entryIdOf, type StreamStore } from '../outbox/store.ts';

export type NextParts = { readonly streams: StreamStore; readonly publisher: Publisher; readonly system: System; readonly log: Log };

/** `refused`: its topic takes it not. `unnumbered`: the stream gives it no number. */
export type Next =
  | { readonly kind: 'sent'; readonly stream: string; readonly sequence: number }
  | { readonly kind: 'refused' | 'unnumbered'; readonly why: string };

/**
 * Publishes a message as the next one of its stream: of a letter once, however often it is asked. Only to the topic that the stream's numbers go to:
 * behind another one a layer may know the message already, and pass on its number alone.
 */
export type SendNext = (asked: {
  readonly message: OutgoingMessage;
  readonly stream: string;
  readonly letterId: string;
  readonly topic: string;
}) => Promise<Next>;

/** Longer than a letter lies, which may be 31 days. */
const keepMs = 40 * 86_400_000;
const pendingAtOnce = 100;

/**
 * The number is durable before the message is published, as a publisher's is, so a relay goes on where this process dies. The entry has a name of its
 * own: under the message's key stands the number that is over.
 */
export function createNextNumbers({ streams, publisher, system, log }: NextParts): SendNext {
  /** A counter that is made here would begin a new epoch, which stops every consumer. */
  const look: StreamStore['look'] = async (stream, group) => {
    const seen = await streams.look(stream, group);
    if ('counter' in seen.state) return seen;
    throw new ToolkitError('LEDGER_MISSING', `stream ${stream} has no counter here`);
  };
  const { number } = createNumbering({
    streams: { ...streams, look },
    system,
    handoffMs: outboxOptions.handoffMs.default,
    storeTimeoutMs: outboxOptions.storeTimeoutMs.default,
    isDirect: false,
  });

  const published = async (entry: Entry, message: OutgoingMessage): Promise<Next> => {
    const { stream, topic, seq: sequence } = entry;
    try {
      const [messageId = ''] = await publisher.publish(topic, [message]);
      await streams.markPublished([{ entry, id: entryIdOf(entry), messageId }], keepMs);
      return { kind: 'sent', stream, sequence };
    } catch (error) {
      if (errorCodeOf(error) !== 'REFUSED') throw error;
      await bury(entry);
      return { kind: 'refused', why: textOf(error) };
    }
  };

  /** What follows in the stream waits for the number; where that cannot be given back here, the relay does it. */
  const bury = async (entry: Entry): Promise<void> => {
    const tombstone = tombstoneOfEntry(entry);
    if (tombstone) await publishTombstone({ publisher, log }, entry.topic, tombstone);
    const pending = (await streams.pending(entry.stream, pendingAtOnce)).find(({ id }) => id === entryIdOf(entry));
    if (pending) await streams.note(pending, { state: 'dead' });
  };

  return async ({ message, stream, letterId, topic }) => {
    try {
      refuseTooLarge(message);
      const { state } = await look(stream, []);
      // Where the first of its numbers goes is for its publishers to say; what is delayed goes another way.
      if (!('counter' in state && state.counter.topic) && message.attributes[attribute.deliverAt] === undefined)
        return { kind: 'unnumbered', why: `stream ${stream} has no topic yet` };
      for (let turn = 1; ; turn++) {
        const key = checkedKey(`${message.attributes[attribute.key]}>redrive ${letterId} ${turn}`, 'the key of the entry');
        const { fresh, old, refused } = await number(stream, [{ stream, key, topic, message }]);
        const [entry] = [...fresh, ...old];
        if (!entry) return { kind: 'unnumbered', why: textOf(refused.get(key)) };
        if (entry.state === 'published') return { kind: 'sent', stream, sequence: entry.seq };
        // Where it is dead its topic refused it then, and may take it now.
        if (entry.state === 'pending' && entry.message) return await published(entry, entry.message);
      }
    } catch (error) {
      const code = errorCodeOf(error);
      if (code !== 'LEDGER_MISSING' && code !== 'MESSAGE_TOO_LARGE') throw error;
      return { kind: 'unnumbered', why: textOf(error) };
    }
  };
}
