import { hash as digest } from 'node:crypto';
import { malformed, ToolkitError } from '../core/errors.ts';
import { tryParseJson } from '../core/json.ts';
import { documentId, encodeName, hash, type OutgoingMessage } from '../core/message.ts';
import { maxMessageBytes, sizeOf } from '../core/message-limits.ts';
import type { PayloadRef, PayloadStore, System } from '../core/ports.ts';
import { refuseUnreadable } from '../core/records.ts';
import { withTimeout } from '../core/time.ts';

/**
 * A message as stored in a task or ledger entry: inline, or as a reference to the payload store.
 */
export type Packed = { readonly message: OutgoingMessage } | { readonly payload: PayloadRef };

/** The most bytes that releasing adds: the delay count, and the due time in an occurrence's key. */
const addedBytes = 64;
/**
 * A task with an App Engine target holds 100 KB in all (`docs/internals/facts.md` C.4); the rest of
 * its body takes up to 5 KB.
 */
export const packedBytes = 85_000;
/** Firestore reserves field names of this form. */
const reservedName = /^__.*__$/s;

/**
 * Packs a message for a task and a ledger entry: inline if it fits, otherwise in the payload store.
 * @param name identifies the delay; the same message and name always get the same payload id
 * @throws MESSAGE_TOO_LARGE, STORE_UNAVAILABLE
 */
export async function pack(
  payloads: PayloadStore | undefined,
  message: OutgoingMessage,
  name: readonly string[],
  keepMs: number,
): Promise<Packed> {
  const bytes = sizeOf(message) + addedBytes;
  if (bytes > maxMessageBytes)
    throw tooLarge(
      `the message takes ${bytes} bytes as it is released; at most ${maxMessageBytes} can be published`,
    );
  const encodedBytes =
    Math.ceil(message.data.length / 3) * 4 + Buffer.byteLength(JSON.stringify(message.attributes));
  if (
    encodedBytes <= packedBytes &&
    !Object.keys(message.attributes).some((attribute) => reservedName.test(attribute))
  )
    return { message };
  if (!payloads)
    throw tooLarge(
      `the message takes ${encodedBytes} bytes in a task; at most ${packedBytes} fit without a payload store`,
    );
  const encoded = encodePayload(message);
  const whole = payloadRef('', encoded);
  // The id includes the digest. Otherwise a different payload with the same name, from another
  // subscription or an earlier deployment, would replace a payload that a task still needs.
  const payload = { ...whole, id: hash(JSON.stringify([...name, whole.sha256])) };
  await payloads.put(payload, encoded, keepMs);
  return { payload };
}

/**
 * Returns a packed message, loading it from the payload store if necessary.
 * @throws PAYLOAD_MISSING, STORE_UNAVAILABLE, MALFORMED_MESSAGE
 */
export async function unpack(
  payloads: PayloadStore | undefined,
  packed: Packed,
): Promise<OutgoingMessage> {
  return 'message' in packed
    ? packed.message
    : decodePayload(await bytesOf(payloads, packed.payload));
}

/** How long a payload is kept after its due time. A task is retried for 31 days after that time. */
const keepAfterDueMs = 45 * 86_400_000;

/** How long from now to keep a payload. An overdue message still gets the full retry period. */
export const keepMsUntil = (dueAtMs: number, nowMs: number): number =>
  Math.max(dueAtMs - nowMs, 0) + keepAfterDueMs;

/**
 * Keeps a stored payload for at least `keepMs` from now.
 * @throws PAYLOAD_MISSING, STORE_UNAVAILABLE
 */
export const keepLonger = async (
  payloads: PayloadStore,
  payload: PayloadRef,
  keepMs: number,
): Promise<void> => payloads.put(payload, await bytesOf(payloads, payload), keepMs);

async function bytesOf(
  payloads: PayloadStore | undefined,
  payload: PayloadRef,
): Promise<Uint8Array> {
  const bytes = await payloads?.get(payload);
  if (bytes) return bytes;
  throw new ToolkitError(
    'PAYLOAD_MISSING',
    `the payload ${payload.id} of ${payload.bytes} bytes is missing or corrupted`,
  );
}

const tooLarge = (message: string) => new ToolkitError('MESSAGE_TOO_LARGE', message);

const newLine = 0x0a;

/**
 * A message as stored bytes (**wire**): a line of JSON with attributes and ordering key, and then
 * the data as it is.
 */
function encodePayload({ data, attributes, orderingKey }: OutgoingMessage): Uint8Array {
  return Buffer.concat([
    Buffer.from(`${JSON.stringify({ attributes, ...(orderingKey && { orderingKey }) })}\n`),
    data,
  ]);
}

/** @throws MALFORMED_MESSAGE; RECORD_UNREADABLE if a later version encoded the payload */
function decodePayload(bytes: Uint8Array): OutgoingMessage {
  const end = bytes.indexOf(newLine);
  const head = tryParseJson(Buffer.from(bytes.subarray(0, Math.max(end, 0))).toString());
  if (typeof head !== 'object' || head === null)
    throw malformed('the payload does not begin with a line of JSON');
  refuseUnreadable(head, 'the payload');
  return { data: bytes.subarray(end + 1), ...checkedHead(head, 'the payload') };
}

/**
 * Validates and returns the attributes and ordering key of a stored message.
 * @throws MALFORMED_MESSAGE
 */
export function checkedHead(
  { attributes, orderingKey }: { readonly attributes?: unknown; readonly orderingKey?: unknown },
  where: string,
): Omit<OutgoingMessage, 'data'> {
  if (
    typeof attributes !== 'object' ||
    attributes === null ||
    Array.isArray(attributes) ||
    !Object.values(attributes).every(isText)
  )
    throw malformed(`the attributes of ${where} are missing or not all strings`);
  if (orderingKey !== undefined && !isText(orderingKey))
    throw malformed(`the ordering key of ${where} is not a string`);
  return {
    attributes: attributes as OutgoingMessage['attributes'],
    ...(orderingKey && { orderingKey }),
  };
}

export const isText = (value: unknown): value is string => typeof value === 'string';

/** Creates the reference to a payload. An id must identify only one payload. */
export const payloadRef = (id: string, bytes: Uint8Array): PayloadRef => ({
  id,
  bytes: bytes.length,
  sha256: digest('sha256', bytes),
});

/** Whether the bytes match the reference's size and digest. */
export const isPayload = (ref: PayloadRef, bytes: Uint8Array): boolean =>
  bytes.length === ref.bytes && digest('sha256', bytes) === ref.sha256;

/**
 * The size of every chunk except the last. A document is limited to 1 MiB, including other fields
 * (`docs/internals/facts.md` B.8).
 */
export const chunkBytes = 1_000_000;
/**
 * How many chunks are sent concurrently. Each is a separate request, since requests are limited to
 * 10 MiB (`docs/internals/facts.md` B.8).
 */
export const chunksAtOnce = 4;

/** How many chunks this version splits a payload into. An empty payload has one empty chunk. */
export const chunksOf = (ref: PayloadRef): number => Math.max(1, Math.ceil(ref.bytes / chunkBytes));

/**
 * The document id of a chunk, counted from 0 (**wire**).
 * @throws MALFORMED_MESSAGE for an id that is empty, holds a lone surrogate or is too long
 */
export const chunkId = (ref: PayloadRef, chunk: number): string =>
  documentId(encodeName(ref.id, 'the id of a payload'), String(chunk));

/**
 * Wraps a payload store so that calls time out with STORE_UNAVAILABLE. Each batch of chunks gets
 * the full timeout.
 */
export function timedPayloads(
  payloads: PayloadStore,
  { clock }: Pick<System, 'clock'>,
  storeTimeoutMs: number,
): PayloadStore {
  const timed = <T>(what: string, ref: PayloadRef, call: Promise<T>): Promise<T> => {
    const timeoutMs = storeTimeoutMs * Math.ceil(chunksOf(ref) / chunksAtOnce);
    return withTimeout(clock, timeoutMs, `the ${what} of a payload`, call);
  };
  return {
    put: (ref, bytes, keepMs) => timed('put', ref, payloads.put(ref, bytes, keepMs)),
    get: (ref) => timed('get', ref, payloads.get(ref)),
    remove: (ref) => timed('removal', ref, payloads.remove(ref)),
  };
}
