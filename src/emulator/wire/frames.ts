import { gunzipSync, inflateSync } from 'node:zlib';
import { RpcError, status } from '../core/grpc.ts';
import { maxRequestBytes } from '../core/json-body.ts';

/** The gRPC message prefix: a one-byte compression flag and a four-byte length. */
export const prefixBytes = 5;

const decompressors = new Map([
  ['gzip', gunzipSync],
  ['deflate', inflateSync],
]);

export const acceptedEncodings = ['identity', ...decompressors.keys()].join(',');

/** Splits a call's body into gRPC messages, regardless of HTTP/2 frame boundaries. */
export class FrameReader {
  readonly #encoding: string;
  #chunks: Buffer[] = [];
  #bytes = 0;
  /** The prefix of the message that is still incomplete. */
  #prefix: Buffer | undefined;

  constructor(encoding: string) {
    this.#encoding = encoding;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0 && this.#prefix === undefined;
  }

  add(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
  }

  /**
   * Returns the next message, or undefined until it has fully arrived.
   *
   * @throws RpcError if the prefix announces too large a message, or decompression fails
   */
  next(): Buffer | undefined {
    this.#prefix ??= this.#take(prefixBytes);
    if (!this.#prefix) return undefined;
    const isCompressed = this.#prefix[0] !== 0;
    const bytes = this.#prefix.readUInt32BE(1);
    if (bytes > maxRequestBytes)
      throw new RpcError(
        status.RESOURCE_EXHAUSTED,
        `the request takes ${bytes} bytes; at most ${maxRequestBytes} are allowed`,
      );
    const message = this.#take(bytes);
    if (!message) return undefined;
    this.#prefix = undefined;
    return isCompressed ? decompressed(message, this.#encoding) : message;
  }

  #take(bytes: number): Buffer | undefined {
    if (this.#bytes < bytes) return undefined;
    const [only] = this.#chunks;
    const all = only?.length === this.#bytes ? only : Buffer.concat(this.#chunks);
    this.#bytes -= bytes;
    this.#chunks = this.#bytes > 0 ? [all.subarray(bytes)] : [];
    return this.#bytes > 0 ? all.subarray(0, bytes) : all;
  }
}

function decompressed(message: Buffer, encoding: string): Buffer {
  if (encoding === 'identity') return message;
  const decompress = decompressors.get(encoding);
  if (!decompress)
    throw new RpcError(
      status.UNIMPLEMENTED,
      `grpc-encoding is "${encoding}"; it must be one of ${acceptedEncodings}`,
    );
  try {
    return decompress(message, { maxOutputLength: maxRequestBytes });
  } catch (error) {
    if (error instanceof RangeError)
      throw new RpcError(
        status.RESOURCE_EXHAUSTED,
        `the request decompresses to more than the ${maxRequestBytes} bytes that are allowed`,
      );
    throw new RpcError(
      status.INTERNAL,
      `the request is not valid ${encoding}: ${error instanceof Error ? error.message : String(error)}`,
    );
  }
}
