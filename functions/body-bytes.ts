import { subscribe } from 'node:diagnostics_channel';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { brotliDecompressSync, gunzipSync, inflateSync } from 'node:zlib';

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

/** The framework's own limit. */
export const maxBodyBytes = 2 ** 30;

/**
 * The raw body; undefined if it exceeds the limit. Never settles for an aborted request, which
 * cannot be answered anyway.
 */
export const bodyBytes = (request: IncomingMessage): Promise<Buffer | undefined> =>
  new Promise((resolve) => {
    if (Number(request.headers['content-length']) > maxBodyBytes) return resolve(undefined);
    const chunks: Buffer[] = [];
    let bytes = 0;
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > maxBodyBytes) resolve(undefined);
      else chunks.push(chunk);
    });
    // The listeners live as long as the request, so empty `chunks` to avoid retaining a second copy
    // of the body.
    request.on('end', () => resolve(Buffer.concat(chunks.splice(0))));
  });

const decompressors = { gzip: gunzipSync, deflate: inflateSync, br: brotliDecompressSync };
/** The size of a push of the largest message in base64. */
const maxOutputLength = 16_000_000;

/**
 * Parses a compressed JSON body; undefined if the body is not compressed or not JSON. The raw bytes
 * are left unchanged.
 */
export function parseCompressed(headers: IncomingHttpHeaders, bytes: Uint8Array): unknown {
  const decompress =
    decompressors[headers['content-encoding']?.toLowerCase() as keyof typeof decompressors];
  try {
    return decompress && JSON.parse(decompress(bytes, { maxOutputLength }).toString());
  } catch {
    return undefined;
  }
}
