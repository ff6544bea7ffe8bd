import { keyOrIdOf, type Message } from '../../core/message.ts';
import { settledGet } from '../../core/records.ts';
import { readOwnRecord } from '../../dedup/accepted.ts';
import type { Content } from '../../dedup/decide.ts';
import { validWorkOf } from '../../dedup/identity.ts';
import { dedupIdOf } from '../../dedup/run.ts';
import { readKeyOf } from '../../dedup/senders.ts';
import { type Cursor, cursorKeyOf } from '../../fifo/cursor.ts';
import { cursorOfMessage } from '../../fifo/restore/origins.ts';
import type { FailedMessage, LaterRuns } from './decide-handled.ts';
import type { DeadLetterParts } from './parts.ts';
import type { DeadLetterRecord } from './store.ts';

// Reads what a consumer has recorded about a dead letter's message. Every function throws
// STORE_UNAVAILABLE.

export async function cursorOf(
  parts: DeadLetterParts,
  { consumer, stream }: Pick<DeadLetterRecord, 'consumer' | 'stream'>,
  message: Message,
): Promise<Cursor | undefined> {
  try {
    cursorKeyOf(consumer, stream);
  } catch {
    // No stream, or a name that no cursor can have.
    return undefined;
  }
  const read = (key: string) => settledGet({ ...parts, store: parts.cursors }, key);
  return (await cursorOfMessage(read, consumer, stream, message))?.record;
}

export type Keyed = Pick<DeadLetterRecord, 'consumer' | 'key'> & { readonly round?: number };

export const readRun = (parts: DeadLetterParts, keyed: Keyed) =>
  settledGet({ ...parts, store: parts.records }, dedupIdOf(keyed));

/** Like `readRun`, but an accepted conflict has a record of its own. */
export const readOwnRun = (parts: DeadLetterParts, keyed: Keyed, content: Content | undefined) =>
  readOwnRecord({ ...parts, store: parts.records }, dedupIdOf(keyed), content);

/** The key under the consumer's current rules, which a deployment may have corrected. */
export function readCurrentKey(
  parts: DeadLetterParts,
  consumer: string,
  message: Message,
): Promise<string> {
  const key = validWorkOf(message, parts.rules ?? {})?.key ?? keyOrIdOf(message);
  return readKeyOf({ ...parts, store: parts.records }, consumer, message, key);
}

export async function readLaterRuns(
  parts: DeadLetterParts,
  letter: FailedMessage,
  message: Message,
): Promise<LaterRuns> {
  const { consumer } = letter;
  const key = parts.rules ? await readCurrentKey(parts, consumer, message) : letter.key;
  const cursor = await cursorOf(parts, letter, message);
  const known = { letter, message, key, cursor, content: validWorkOf(message, parts.rules ?? {}) };
  // Protection: a retry finds the run of a later replay.
  for (let round = Math.max(cursor?.round ?? 0, letter.round); ; round--) {
    const { current: run, isAccepted } = await readOwnRun(
      parts,
      { consumer, key, round },
      known.content,
    );
    if (run || round <= letter.round) return { ...known, round, run, isAccepted };
  }
}
