import { subscribe } from 'node:diagnostics_channel';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { brotliDecompressSync, gunzipSync, inflateSync } from 'node:zlib';
import { type BodyRefusal, maxPushBytes } from '../src/shared/backends/transports/bodies.ts';
import { isWithoutMetadata } from '../src/shared/backends/transports/push-unwrapped.ts';
import { attempted } from '../src/shared/core/errors.ts';
import { tryParseJson } from '../src/shared/core/json.ts';
import { exceededLimitOf } from './decide-shape.ts';

const sentType = Symbol('the content type as it was sent');
type HiddenTypeRequest = IncomingMessage & { [sentType]?: string | undefined };

/**
 * Hides each request's content type so that the framework leaves the body unread. Otherwise it
 * decompresses the body and rejects a body that does not match its type. In an unwrapped push, type
 * and encoding are message attributes or missing, and must not cause a message to be lost.
 */
export function keepBodyBytes(): void {
  subscribe('http.server.request.start', (event) => {
    const { request } = event as { readonly request: HiddenTypeRequest };
    request[sentType] = request.headers['content-type'];
    request.headers['content-type'] = undefined;
  });
}

/** The original headers: restores the content type that `keepBodyBytes` hid. */
export function sentHeaders({ headers, [sentType]: type }: HiddenTypeRequest): IncomingHttpHeaders {
  headers['content-type'] ??= type;
  return headers;
}

const decompressors = { gzip: gunzipSync, deflate: inflateSync, br: brotliDecompressSync };

/** `undefined` if the body is not compressed, or cannot be decompressed. */
function decompressed(headers: IncomingHttpHeaders, bytes: Uint8Array): Buffer | undefined {
  const decompress =
    decompressors[headers['content-encoding']?.toLowerCase() as keyof typeof decompressors];
  return attempted(() => decompress?.(bytes, { maxOutputLength: maxPushBytes }));
}

/** As a parsed body, it keeps the raw bytes from being parsed in search of an envelope. */
const noEnvelope = { body: {} };

/**
 * The `body` that goes with the raw bytes of a push: the parsed JSON of a compressed body, and
 * otherwise usually nothing. The data of an unwrapped push may have any shape.
 * @param limitsShape whether any other body is refused if it is far beyond Pub/Sub's limits
 */
export function parsedBodyOf(
  headers: IncomingHttpHeaders,
  bytes: Buffer,
  limitsShape: boolean,
): { readonly body: unknown } | BodyRefusal {
  const json = decompressed(headers, bytes);
  const messageId = headers['x-goog-pubsub-message-id'];
  const exceeded = (limitsShape || messageId !== undefined) && exceededLimitOf(json ?? bytes);
  if (exceeded)
    return messageId !== undefined || isWithoutMetadata(headers)
      ? noEnvelope
      : { status: 413, text: exceeded };
  // The parsed data would stay in memory, which the push's share covers only as compressed bytes.
  if (json && messageId !== undefined && !json.includes(String(messageId))) return noEnvelope;
  return { body: json && tryParseJson(json.toString()) };
}
