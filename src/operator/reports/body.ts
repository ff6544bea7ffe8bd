import type { OutgoingMessage } from '../../shared/core/message.ts';
import { decodeResult } from '../../shared/dedup/verdicts.ts';
import { unpack } from '../../shared/delay/payloads.ts';
import { readDeadLetterBody } from '../dead-letters/body.ts';
import type { Sources } from '../diagnosis/sources.ts';

/** A stored message, or what its handler returned. */
export type Body =
  | ({ readonly kind: 'message' } & OutgoingMessage)
  | { readonly kind: 'result'; readonly value: unknown };

export const letterBodyName = (id: string): string => `ptk-dead-letters/${id}`;

/**
 * The message or result that a row's `body` or `result` names. No other function returns users'
 * data.
 * @returns `undefined` if it is no longer stored
 * @throws MALFORMED_MESSAGE for a name that no row has; PAYLOAD_MISSING, STORE_UNAVAILABLE
 */
export async function readBody({ store, redis }: Sources, name: string): Promise<Body | undefined> {
  const queries = store.inspect.begin();
  const recordKey = /^ptk-dedup\/([^/]+)$/s.exec(name)?.[1];
  if (recordKey !== undefined) {
    const result = (
      (await queries.result(recordKey)) ?? (await redis?.records.get(recordKey))?.record
    )?.result;
    const { isKept, value } = decodeResult(typeof result === 'string' ? result : null);
    return isKept ? { kind: 'result', value } : undefined;
  }
  const letterId = /^ptk-dead-letters\/([^/]+)$/s.exec(name)?.[1];
  if (letterId !== undefined) {
    const letter = await readDeadLetterBody(store, letterId);
    return (
      letter && {
        kind: 'message',
        data: letter.data,
        attributes: letter.attributes,
        ...(letter.orderingKey && { orderingKey: letter.orderingKey }),
      }
    );
  }
  const found = await queries.message(name);
  return (
    found && {
      kind: 'message',
      ...('message' in found ? found.message : await unpack(store.payloads, found)),
    }
  );
}
