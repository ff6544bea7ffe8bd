import { ReadableStream } from 'node:stream/web';
import { envelopeOf } from '../src/shared/backends/transports/push.ts';
import { smallBytes } from '../src/shared/core/byte-limiter.ts';
import { asBuffer, type Message } from '../src/shared/core/message.ts';

/** The parts of a `fetch` request that carry a message. */
export type EnvelopeBody = {
  readonly headers: Readonly<Record<string, string>>;
  readonly init: Pick<RequestInit, 'body' | 'credentials'> & { readonly duplex?: 'half' };
};

/** A multiple of three, so that only the last chunk has padding. */
const chunkBytes = 49_152;
/**
 * A sink may respond and close its connection without reading the body. `fetch` sees that response
 * only if it has no further chunk to write, so data up to this size is sent as one chunk.
 */
const oneChunkBytes = 2_000_000;
const beforeData = '"data":"';

/**
 * A message's push envelope as a request body. Large data is encoded while it is sent: as one
 * string, it would be in memory four more times.
 */
export function envelopeBodyOf(message: Message): EnvelopeBody {
  const data = asBuffer(message.data);
  if (data.length <= smallBytes)
    return { headers: {}, init: { body: JSON.stringify(envelopeOf(message)) } };
  const empty = Buffer.from(JSON.stringify(envelopeOf({ ...message, data: Buffer.of() })));
  const dataAt = empty.indexOf(beforeData) + beforeData.length;
  function* chunks() {
    yield empty.subarray(0, dataAt);
    for (let at = 0; at < data.length; at += chunkBytes)
      yield Buffer.from(data.toString('base64', at, at + chunkBytes));
    yield empty.subarray(dataAt);
  }
  const parts = data.length > oneChunkBytes ? chunks() : [Buffer.concat([...chunks()])];
  const stream = ReadableStream.from(parts) as NonNullable<RequestInit['body']>;
  return {
    // Many servers cannot read a body without its length.
    headers: { 'content-length': String(empty.length + 4 * Math.ceil(data.length / 3)) },
    // With credentials, `fetch` may answer a 401 by sending the body again, and fail for a stream.
    init: { body: stream, duplex: 'half', credentials: 'omit' },
  };
}
