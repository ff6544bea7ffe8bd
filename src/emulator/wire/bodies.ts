import protobuf from 'protobufjs';
import type { ProtoMethod } from '../core/grpc.ts';
import { prefixBytes } from './frames.ts';

/**
 * Responses are combined into one write up to this size. The rest stay unencoded until that write
 * completes, so a client that does not read causes no copies.
 */
const writeBytes = 64 * 1024;

/** A body of at least this size gets its own memory instead of a slice of Node's buffer pool. */
const minUnpooledBytes = 4 * 1024;

class BodyWriter extends protobuf.BufferWriter {
  static override alloc = (bytes: number) =>
    bytes < minUnpooledBytes ? Buffer.allocUnsafe(bytes) : Buffer.allocUnsafeSlow(bytes);

  /**
   * A fast path for safe integers. The seconds of every timestamp are a string, which protobufjs
   * would parse with object-based 64-bit arithmetic.
   */
  override int64(value: protobuf.Long | number | string): protobuf.Writer {
    const number = Number(value);
    return super.int64(Number.isSafeInteger(number) ? number : value);
  }
}

/**
 * Removes the responses for one write from the front of the array, and encodes each with its gRPC
 * length prefix. Responses are never compressed.
 */
export function takeBody(answers: object[], encode: ProtoMethod['responseEncode']): Buffer {
  const writer = new BodyWriter();
  const ends: number[] = [];
  for (const answer of answers) {
    encode(answer, writer.bool(false).fixed32(0));
    ends.push(writer.len);
    if (writer.len >= writeBytes) break;
  }
  answers.splice(0, ends.length);
  const body = writer.finish() as Buffer;
  let at = 0;
  for (const end of ends) {
    body.writeUInt32BE(end - at - prefixBytes, at + 1);
    at = end;
  }
  return body;
}

/**
 * Frees a body that has been written. Left to the garbage collector, bodies pile up in the C heap,
 * which does not shrink.
 */
export function free(body: Buffer): void {
  if (body.length >= minUnpooledBytes) (body.buffer as ArrayBuffer).transfer(0);
}
