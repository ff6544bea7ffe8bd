import type { Message } from '../../shared/core/message.ts';
import type { PayloadStore } from '../../shared/core/ports.ts';
import { isReadable } from '../../shared/core/records.ts';
import { asOriginal } from '../../shared/failures/dead-letters/copies.ts';
import { isDeadLetterId } from '../../shared/failures/dead-letters/decide.ts';
import { loadMessage } from '../../shared/failures/dead-letters/messages.ts';
import type { DeadLetterStore } from '../../shared/failures/dead-letters/store.ts';

/**
 * The message of a dead letter; `undefined` if it is no longer stored.
 * @throws STORE_UNAVAILABLE
 */
export async function readDeadLetterBody(
  store: { readonly deadLetters: DeadLetterStore; readonly payloads: PayloadStore },
  id: string,
): Promise<Message | undefined> {
  const { record } = (isDeadLetterId(id) ? await store.deadLetters.get(id) : undefined) ?? {};
  if (!record?.message || !isReadable(record)) return undefined;
  const { message, isWhole } = await loadMessage(store.payloads, record.message);
  return isWhole ? asOriginal(record, message) : undefined;
}
