import { subscribe } from 'node:diagnostics_channel';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { brotliDecompressSync, gunzipSync, inflateSync } from 'node:zlib';

/**
 * Has the framework hand every body on as it came. It reads a body by its type: nothing where there is none, unpacked where it was sent
 * compressed, and it refuses by itself what is not as its type says. But in a push without wrapper type and encoding are attributes of a message, or
 * missing, and nothing may be lost for that.
 */
export function keepBodyBytes(): void {
  subscribe('http.server.request.start', (event) => {
    const { headers } = (event as { readonly request: IncomingMessage }).request;
    headers['content-type'] = 'application/octet-stream';
    delete headers['content-encoding'];
  });
}

/** The headers as they were sent, with the type and encoding that `keepBodyBytes` hid from the framework. */
export const sentHeaders = ({ headers, headersDistinct }: IncomingMessage): IncomingHttpHeaders => ({
  ...headers,
  'content-type': headersDistinct['content-type']?.[0],
  'content-encoding': headersDistinct['content-encoding']?.[0],
});

const unpackedBy = { gzip: gunzipSync, deflate: inflateSync, br: brotliDecompressSync };
/** A push of the largest message, in base64. */
const maxOutputLength = 16_000_000;

/** What a body says that was sent compressed; undefined where it was not, or is no JSON. Its bytes stay as they came. */
export function packedBody({ headersDistinct }: IncomingMessage, bytes: Uint8Array): unknown {
  const unpack = unpackedBy[headersDistinct['content-encoding']?.[0]?.toLowerCase() as keyof typeof unpackedBy];
  try {
    return unpack && JSON.parse(unpack(bytes, { maxOutputLength }).toString());
  } catch {
    return undefined;
  }
}
