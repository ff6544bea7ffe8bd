import protobuf from 'protobufjs';
import type { ProtoMethod } from '../core/grpc.ts';
import { prefixBytes } from './frames.ts';

/**
 * Answers share a write up to this size. The others stay unencoded until it has left, so a client
 * that does not read costs no copies.
 */
const writeBytes = 64 * 1024;

/** From this size on a body has memory of its own, and no slice of Node's pool. */
const ownBytes = 4 * 1024;

class BodyWriter extends protobuf.BufferWriter {
  static override alloc = (bytes: number) =>
    bytes < ownBytes ? Buffer.allocUnsafe(bytes) : Buffer.allocUnsafeSlow(bytes);

  /**
   * Each timestamp has its seconds as text, which protobufjs would parse with 64-bit arithmetic in
   * objects.
   */
  override int64(value: protobuf.Long | number | string): protobuf.Writer {
    const number = Number(value);
    return super.int64(Number.isSafeInteger(number) ? number : value);
  }
}

/**
 * Takes the answers of one write from the front, and encodes each behind its prefix. They are never
 * compressed.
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
  if (body.length >= ownBytes) (body.buffer as ArrayBuffer).transfer(0);
}
