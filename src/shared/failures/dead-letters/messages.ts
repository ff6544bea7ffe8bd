import type { Message } from '../../core/message.ts';
import type { PayloadStore } from '../../core/ports.ts';
import { payloadRef } from '../../delay/payloads.ts';
import { unattachedKeepMs } from './decide-body.ts';
import type { BodyHolder, StoredMessage } from './store.ts';

/**
 * A larger body goes to the payload store, so that pages of records and lease renewals stay small.
 */
const inlineBytes = 65_536;

/** @param payloadId from `bodyIdOf` @throws STORE_UNAVAILABLE */
export async function storeMessage(
  payloads: PayloadStore,
  payloadId: string,
  message: Message,
): Promise<StoredMessage> {
  const { messageId, subscription: source, publishTimeMs = 0, orderingKey, data } = message;
  const attributes = JSON.stringify(message.attributes);
  const head = { messageId, source, publishTimeMs, orderingKey, attributes };
  if (data.length <= inlineBytes) return { ...head, data: Buffer.from(data), payload: null };
  const payload = payloadRef(payloadId, data);
  await payloads.put(payload, data, unattachedKeepMs);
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

/**
 * Deletes the body of a message whose write did not apply. If that fails, the body expires.
 * @param current the stored record, which may follow from that write if its response was lost
 */
export async function removeUnattached(
  payloads: PayloadStore,
  message: StoredMessage | null,
  current: BodyHolder | undefined,
): Promise<void> {
  if (message?.payload && message.payload.id !== current?.message?.payload?.id)
    await payloads.remove(message.payload).catch(() => {});
}
