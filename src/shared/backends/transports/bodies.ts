import { smallBytes } from '../../core/byte-limiter.ts';

/** A message of 10 MB in base64, with its attributes. */
export const maxPushBytes = 16_000_000;

/** The response to a request whose body was not read. */
export type BodyRefusal = { readonly status: number; readonly text: string };

/** The unread body of a request. */
export type Upload = {
  readonly chunks: AsyncIterable<Uint8Array | string> | Iterable<Uint8Array>;
  /** The `content-length` header. It may be missing or wrong. */
  readonly length: unknown;
};

/** The memory that one large body may use. */
export type BodyAllowance = {
  /** Waits for this many bytes, which replace those reserved earlier. */
  reserve(bytes: number): Promise<void>;
  /** Reports the size of the complete body. */
  arrived(bytes: number): void;
  /** Resolves if the request must not wait any longer. */
  readonly refused: Promise<BodyRefusal>;
};

const resized = (buffer: Buffer, bytes: number): Buffer =>
  buffer.length === bytes ? buffer : Buffer.concat([buffer], bytes);

/**
 * Reads the body of a request, for every HTTP entry point.
 * @param allowance a large body stays in its connection until this has the memory for it
 */
export function readUpload(
  { chunks, length }: Upload,
  maxBytes: number,
  allowance?: BodyAllowance,
): Promise<Buffer | BodyRefusal> {
  const tooLarge = { status: 413, text: `the body is larger than ${maxBytes} bytes` };
  let kept: Buffer | undefined = Buffer.alloc(0);
  let allowedBytes = smallBytes;
  const allow = (bytes: number) => {
    allowedBytes = bytes;
    return allowance?.reserve(bytes);
  };
  const read = async () => {
    const declaredBytes = Math.trunc(Number(length)) || 0;
    if (declaredBytes > maxBytes) return tooLarge;
    if (declaredBytes > allowedBytes) await allow(declaredBytes);
    let bytes = 0;
    for await (const chunk of chunks) {
      const part = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
      const at = bytes;
      bytes += part.length;
      if (bytes > maxBytes) return tooLarge;
      // Growing step by step could leave two bodies waiting for each other's memory.
      if (bytes > allowedBytes) await allow(maxBytes);
      // Each chunk is copied at once: chunks that were kept would outlast the body as garbage.
      if (kept && bytes > kept.length)
        kept = resized(kept, Math.min(Math.max(declaredBytes, 2 * at, bytes), allowedBytes));
      kept?.set(part, at);
    }
    allowance?.arrived(bytes);
    return kept ? resized(kept, bytes) : Buffer.alloc(0);
  };
  const reading = read().catch(() => ({
    status: 400,
    text: 'the request ended before its body did',
  }));
  // The rest of a refused body is read and discarded, so that its sender gets the response.
  return Promise.race(allowance ? [allowance.refused, reading] : [reading]).finally(() => {
    kept = undefined;
  });
}
