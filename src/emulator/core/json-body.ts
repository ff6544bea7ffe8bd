import type { IncomingMessage } from 'node:http';
import { gunzipSync } from 'node:zlib';

/** Large enough for a 10 MB request, in base64 too; clients retry a refusal at gRPC's usual 4 MiB for minutes. */
export const mostRequestBytes = 32 * 1024 * 1024;

/**
 * @param parse what is taken for JSON
 * @throws Error where the whole body is no JSON, or too large
 */
export async function jsonOf(request: IncomingMessage, parse: (bytes: Buffer) => unknown): Promise<unknown> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request) {
    bytes += chunk.length;
    if (bytes <= mostRequestBytes) chunks.push(chunk);
  }
  if (bytes > mostRequestBytes) throw new Error(`the body takes ${bytes} bytes; at most ${mostRequestBytes} are allowed`);
  try {
    const body = Buffer.concat(chunks);
    return parse(request.headers['content-encoding'] === 'gzip' ? gunzipSync(body, { maxOutputLength: mostRequestBytes }) : body);
  } catch (error) {
    throw new Error(`the body is no JSON: ${error instanceof Error ? error.message : String(error)}`);
  }
}
