import { attribute, type Message } from '../core/message.ts';
import type { PendingEntry, StreamStore } from './store.ts';

/**
 * Stores the message of an entry as a dead letter. It is safe to repeat.
 * @throws STORE_UNAVAILABLE
 */
export type KeepRejected = (message: Message, detail: string) => Promise<void>;

/** Only the runtime passes it. Without it, a rejected body stays in the outbox. */
export type KeepsRejected = { readonly keepRejected?: KeepRejected | undefined };

type RejectedParts = KeepsRejected & { readonly streams: StreamStore };

/** A publisher in another language may have stored a message of any shape. */
const bytesOf = (data: unknown): Uint8Array =>
  data instanceof Uint8Array ? data : Buffer.from(JSON.stringify(data) ?? '');
const stringsOf = (attributes: unknown): Message['attributes'] =>
  Object.fromEntries(
    Object.entries(typeof attributes === 'object' ? (attributes ?? {}) : {}).map(
      ([name, value]) => [name, String(value)],
    ),
  );

/** A retry of the dead letter publishes it to `ptk-target`, under a new sequence number. */
const letterOf = ({ id, entry: { topic, key, epoch, seq, message } }: PendingEntry): Message => ({
  data: bytesOf(message?.data),
  attributes: stringsOf({
    [attribute.key]: key ?? id,
    ...stringsOf(message?.attributes),
    [attribute.target]: topic,
  }),
  orderingKey: String(message?.orderingKey ?? ''),
  messageId: `${id}~${epoch}~${seq}`,
  publishTimeMs: undefined,
  subscription: String(topic),
  deliveryAttempt: undefined,
});

/**
 * Ends an entry that its topic has rejected for good. The entry stays without its body, because on a
 * topic that also rejects tombstones nothing else tells subscribers to skip its sequence number.
 * @throws STORE_UNAVAILABLE
 */
export async function endRejected(
  { streams, keepRejected }: RejectedParts,
  pending: PendingEntry,
  detail: string,
): Promise<void> {
  if (!keepRejected) return streams.note(pending, { state: 'dead' });
  // Protection: a rejected entry keeps its body until its dead letter is stored.
  await keepRejected(letterOf(pending), detail);
  await streams.note(pending, { state: 'dead', message: null });
}

/** A body can have a megabyte. */
const pageSize = 20;

/**
 * Does the same for dead entries that still have their bodies, as the low-level relay leaves them.
 * @returns their number
 */
export async function convertRejected(parts: RejectedParts, signal?: AbortSignal): Promise<number> {
  const seen = new Set<string>();
  while (parts.keepRejected && !signal?.aborted) {
    const page = await parts.streams.rejected(pageSize);
    const unseen = page.filter(({ id }) => !seen.has(id));
    if (unseen.length === 0) break;
    for (const pending of unseen) {
      await endRejected(parts, pending, `topic ${pending.entry.topic} rejected the message`);
      seen.add(pending.id);
    }
  }
  return seen.size;
}
