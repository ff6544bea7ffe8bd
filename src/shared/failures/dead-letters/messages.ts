import { rethrowUnless } from '../../core/errors.ts';
import type { Message } from '../../core/message.ts';
import type { PayloadStore } from '../../core/ports.ts';
import { keepLonger, payloadRef } from '../../delay/payloads.ts';
import type { DeadLetterRecord, StoredMessage } from './store.ts';

/**
 * A larger body goes to the payload store, so that pages of records and lease renewals stay small.
 */
const inlineBytes = 65_536;
/** A body must outlive its record, whose expiry moves with each write and is applied late. */
const outliveMs = 7 * 86_400_000;

/** @throws STORE_UNAVAILABLE */
export async function storeMessage(
  payloads: PayloadStore,
  payloadId: string,
  message: Message,
  keepMs: number,
): Promise<StoredMessage> {
  const { messageId, subscription: source, publishTimeMs = 0, orderingKey, data } = message;
  const attributes = JSON.stringify(message.attributes);
  const head = { messageId, source, publishTimeMs, orderingKey, attributes };
  if (data.length <= inlineBytes) return { ...head, data: Buffer.from(data), payload: null };
  const payload = payloadRef(payloadId, data);
  await payloads.put(payload, data, keepMs + outliveMs);
  return { ...head, data: null, payload };
}

export type Loaded = { readonly message: Message; readonly isWhole: boolean };

/**
 * `isWhole` is false, and the body empty, if the body is no longer in the payload store.
 * @throws STORE_UNAVAILABLE
 */
export async function loadMessage(payloads: PayloadStore, stored: StoredMessage): Promise<Loaded> {
  const data = stored.payload ? await payloads.get(stored.payload) : stored.data;
  const message = {
    messageId: stored.messageId,
    subscription: stored.source,
    publishTimeMs: stored.publishTimeMs || undefined,
    orderingKey: stored.orderingKey,
    deliveryAttempt: undefined,
    attributes: JSON.parse(stored.attributes),
    data: data ?? Buffer.alloc(0),
  };
  return { message, isWhole: Boolean(data) };
}

/** Call it before a write that extends the record's life. @throws STORE_UNAVAILABLE */
export async function extendBody(
  payloads: PayloadStore,
  { message, keepMs }: Pick<DeadLetterRecord, 'message' | 'keepMs'>,
): Promise<void> {
  try {
    if (message?.payload) await keepLonger(payloads, message.payload, keepMs + outliveMs);
  } catch (error) {
    rethrowUnless(error, 'PAYLOAD_MISSING');
  }
}
