import { envelopeOf } from '../src/shared/backends/transports/push.ts';
import { smallBytes } from '../src/shared/core/byte-limiter.ts';
import { asBuffer, type Message } from '../src/shared/core/message.ts';

/** A buffer has a resizable `ArrayBuffer` of its own, and is sent only once. */
export type RequestBody = string | Buffer<ArrayBuffer>;

/** A multiple of three, so that only the last piece has padding. */
const pieceBytes = 49_152;
const beforeData = '"data":"';

/**
 * A message's push envelope as a request body. Large data is encoded into the body piece by piece:
 * as one string, it would be in memory four more times.
 */
export function envelopeBodyOf(message: Message): RequestBody {
  const data = asBuffer(message.data);
  if (data.length <= smallBytes) return JSON.stringify(envelopeOf(message));
  const empty = Buffer.from(JSON.stringify(envelopeOf({ ...message, data: Buffer.of() })));
  const dataAt = empty.indexOf(beforeData) + beforeData.length;
  const length = empty.length + 4 * Math.ceil(data.length / 3);
  const body = Buffer.from(new ArrayBuffer(length, { maxByteLength: length }), 0, length);
  let end = empty.copy(body, 0, 0, dataAt);
  for (let at = 0; at < data.length; at += pieceBytes)
    end += body.write(data.toString('base64', at, at + pieceBytes), end, 'latin1');
  empty.copy(body, end, dataAt);
  return body;
}

/** Returns a buffer's memory at once. The garbage collector would let several bodies pile up. */
export function freeBody(body: RequestBody): void {
  if (typeof body !== 'string') body.buffer.resize(0);
}
