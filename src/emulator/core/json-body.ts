import type { IncomingMessage } from 'node:http';
import { gunzipSync } from 'node:zlib';

/**
 * Large enough for a 10 MB request, even in base64. At gRPC's default of 4 MiB, clients would retry
 * the rejection for minutes.
 */
export const maxRequestBytes = 32 * 1024 * 1024;

/** @throws Error if the body is too large or `parse` rejects it */
export async function readJsonBody(
  request: IncomingMessage,
  parse: (bytes: Buffer) => unknown,
): Promise<unknown> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request) {
    bytes += chunk.length;
    if (bytes <= maxRequestBytes) chunks.push(chunk);
  }
  if (bytes > maxRequestBytes)
    throw new Error(`the body takes ${bytes} bytes; at most ${maxRequestBytes} are allowed`);
  try {
    const body = Buffer.concat(chunks);
    return parse(
      request.headers['content-encoding'] === 'gzip'
        ? gunzipSync(body, { maxOutputLength: maxRequestBytes })
        : body,
    );
  } catch (error) {
    throw new Error(
      `the body is not valid JSON: ${error instanceof Error ? error.message : String(error)}`,
    );
  }
}
