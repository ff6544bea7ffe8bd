import { once } from 'node:events';
import { connect, constants, type OutgoingHttpHeaders } from 'node:http2';
import { deflateSync, gzipSync } from 'node:zlib';
import grpc from '@grpc/grpc-js';
import protobuf from 'protobufjs';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { addService, serviceOf, status } from '../../../src/emulator/core/grpc.ts';
import { maxRequestBytes } from '../../../src/emulator/core/json-body.ts';
import { listen } from '../../../src/emulator/listen.ts';
import type { ServedMethod, WireCall } from '../../../src/emulator/wire/call.ts';
import { FrameReader } from '../../../src/emulator/wire/frames.ts';
import { timeoutMsOf } from '../../../src/emulator/wire/headers.ts';
import { methodNamed, methodsOf, wireClient } from '../../support/clients/wire-client.ts';

const { root } = protobuf.parse(`syntax = "proto3";
message Note { string text = 1; repeated int64 counts = 2; }
service Notes { rpc One(Note) returns (Note); rpc Many(stream Note) returns (stream Note); }`);
const method = (name: string) => methodNamed(methodsOf(root, 'Notes'), name);
const note = (text: string) => Buffer.from(root.lookupType('Note').encode({ text }).finish());

function frame(message: Buffer, flag = 0, bytes = message.length): Buffer {
  const prefix = Buffer.of(flag, 0, 0, 0, 0);
  prefix.writeUInt32BE(bytes, 1);
  return Buffer.concat([prefix, message]);
}
const hello = frame(note('hello'));

/** Starts a gRPC server. `One` echoes its request, and the test handles calls to `Many` itself. */
async function start() {
  const One = vi.fn<ServedMethod['handle']>((call, answer) => answer(null, call.request ?? {}));
  const { promise: many, resolve: Many } = Promise.withResolvers<WireCall>();
  const server = await listen(
    (registry) => addService(registry, serviceOf(root, 'Notes'), { One, Many }),
    0,
  );
  const session = connect(`http://${server.address}`).on('error', () => {});
  const client = wireClient(server.address);
  onTestFinished(() => {
    client.close();
    session.destroy();
    return server.close();
  });
  const open = (name: string, headers: OutgoingHttpHeaders = {}) => {
    const stream = session.request({
      ':method': 'POST',
      ':path': `/Notes/${name}`,
      'content-type': 'application/grpc',
      ...headers,
    });
    const said: Record<string, unknown> = {};
    for (const event of ['response', 'trailers'])
      stream.on(event, (more) => Object.assign(said, more));
    stream.on('error', () => {});
    const read = async () => {
      const body = Buffer.concat(await stream.toArray());
      return {
        body,
        said,
        code: status[Number(said['grpc-status'])],
        details: decodeURI(String(said['grpc-message'])),
      };
    };
    return { stream, read };
  };
  const send = (body: Buffer, headers?: OutgoingHttpHeaders) => {
    const { stream, read } = open('One', headers);
    stream.end(body);
    return read();
  };
  const roundTrip = () => send(hello);
  return { server, session, client, One, many, open, send, roundTrip };
}

test('a connection outlives thousands of cancelled calls, and so does a stream beside them', async () => {
  const { open, roundTrip, many } = await start();
  const beside = open('Many');
  beside.stream.write(hello);
  await many;
  for (let round = 0; round < 30; round++) {
    const calls = Array.from({ length: 100 }, () => open('One').stream);
    // The server has seen these calls once it has answered a later one.
    expect(await roundTrip()).toMatchObject({ code: 'OK' });
    for (const call of calls) call.close(constants.NGHTTP2_CANCEL);
  }
  expect(await roundTrip()).toMatchObject({ code: 'OK' });
  expect(beside.stream.closed).toBe(false);
});

describe('a gRPC request', () => {
  test('is read whole wherever the body is cut', () => {
    const messages = [note('first'), Buffer.alloc(0), note('third'), Buffer.alloc(0)];
    const body = Buffer.concat(messages.map((message) => frame(message)));
    for (let step = 1; step <= body.length; step++) {
      const reader = new FrameReader('identity');
      const read: Buffer[] = [];
      for (let at = 0; at < body.length; at += step) {
        reader.add(body.subarray(at, at + step));
        for (let message = reader.next(); message; message = reader.next()) read.push(message);
      }
      expect([read, reader.isEmpty]).toEqual([messages, true]);
    }
  });

  test.each([
    ['gzip', gzipSync],
    ['deflate', deflateSync],
  ])('with grpc-encoding %s may be compressed or uncompressed', async (encoding, compress) => {
    const { send } = await start();
    for (const body of [frame(compress(note('hello')), 1), hello])
      expect(await send(body, { 'grpc-encoding': encoding })).toMatchObject({
        code: 'OK',
        body: hello,
      });
  });

  const gzip = { 'grpc-encoding': 'gzip' };
  const inflating = Buffer.concat(Array(33).fill(gzipSync(Buffer.alloc(2 ** 20))));
  test.each([
    [
      'is too large',
      frame(note('x'), 0, maxRequestBytes + 1),
      {},
      'RESOURCE_EXHAUSTED',
      '33554433 bytes; at most 33554432',
    ],
    ['decompresses to too much', frame(inflating, 1), gzip, 'RESOURCE_EXHAUSTED', '33554432'],
    [
      'is not compressed as it says',
      frame(note('hello'), 1),
      gzip,
      'INTERNAL',
      'is not valid gzip',
    ],
    [
      'has an unknown compression',
      frame(note('x'), 1),
      { 'grpc-encoding': 'zstd' },
      'UNIMPLEMENTED',
      '"zstd"',
    ],
    ['is cut short', hello.subarray(0, 5), {}, 'INTERNAL', 'ends within a request'],
    ['is missing', Buffer.alloc(0), {}, 'UNIMPLEMENTED', 'got none'],
    ['comes twice', Buffer.concat([hello, hello]), {}, 'UNIMPLEMENTED', 'got a second'],
    ['has an invalid timeout', hello, { 'grpc-timeout': '5s' }, 'INTERNAL', '"5s"'],
    ['names an unknown method', hello, { ':path': '/Other/One' }, 'UNIMPLEMENTED', '/Other/One'],
  ])(
    'that %s reaches no handler, and leaves the connection usable',
    async (_, body, headers, code, words) => {
      const { send, One, roundTrip } = await start();
      expect(await send(body, headers)).toMatchObject({
        code,
        details: expect.stringContaining(words),
      });
      expect(One).not.toHaveBeenCalled();
      expect((await roundTrip()).code).toBe('OK');
    },
  );

  test('of another content type gets 415', async () => {
    const { send } = await start();
    expect((await send(hello, { 'content-type': 'application/json' })).said[':status']).toBe(415);
  });

  test('and the end event are held back while the stream is paused', async () => {
    const { open, many, roundTrip } = await start();
    const { stream } = open('Many');
    const call = await many;
    const seen: string[] = [];
    call.on('data', ({ text }) => seen.push(text)).on('end', () => seen.push('end'));
    call.once('data', () => call.pause());
    stream.end(Buffer.concat([frame(note('a')), frame(note('b'))]));
    await roundTrip();
    expect(seen).toEqual(['a']);
    call.resume();
    await expect.poll(() => seen).toEqual(['a', 'b', 'end']);
  });
});

describe('a gRPC answer', () => {
  test('arrives whole at every size, beside others', async () => {
    const { client } = await start();
    const notes = [1, 4_087, 4_088, 20_000, 70_000, 1_000_000].map((bytes, index) => ({
      text: String(index).repeat(bytes),
    }));
    const answers = await Promise.all(notes.map((one) => client.ask(method('One'), [one])));
    expect(answers).toMatchObject(notes.map((one) => ({ code: 'OK', messages: [one] })));
  });

  test('keeps every digit of an int64', async () => {
    const { client } = await start();
    const counts = [
      '1',
      '4294967296',
      '9007199254740991',
      '9007199254740993',
      '9223372036854775807',
    ].flatMap((one) => [one, `-${one}`]);
    expect((await client.ask(method('One'), [{ counts }])).messages).toMatchObject([{ counts }]);
  });

  test('goes ahead of an error, which keeps its text and metadata', async () => {
    const { open, many } = await start();
    const { read } = open('Many');
    const call = await many;
    const metadata = new grpc.Metadata();
    metadata.set('why-bin', Buffer.of(0, 255, 1));
    call.write({ text: 'hello' });
    call.emit('error', { code: status.ABORTED, details: '100 % größer\n', metadata });
    call.write({ text: 'late' });
    expect(await read()).toMatchObject({
      body: hello,
      code: 'ABORTED',
      details: '100 % größer\n',
      said: { 'why-bin': 'AP8B' },
    });
  });

  test('is not encoded while its client does not read, and holds up no other call', async () => {
    const { open, many, roundTrip } = await start();
    const { read } = open('Many');
    const call = await many;
    const texts = Array.from({ length: 100 }, (_, index) => String(index).padEnd(20_000));
    const encoded = new Set<string>();
    for (const text of texts) {
      call.write({
        get text() {
          encoded.add(text);
          return text;
        },
      });
      await roundTrip();
    }
    call.end();
    expect(encoded.size).toBeLessThan(30);
    const { body, code } = await read();
    expect([code, body.equals(Buffer.concat(texts.map((text) => frame(note(text)))))]).toEqual([
      'OK',
      true,
    ]);
  });

  test('that cannot be encoded is INTERNAL', async () => {
    const { One, roundTrip } = await start();
    const logged = vi.spyOn(console, 'error').mockImplementation(() => {});
    onTestFinished(() => logged.mockRestore());
    One.mockImplementation((_, answer) => answer(null, { counts: [null] }));
    expect(await roundTrip()).toMatchObject({
      code: 'INTERNAL',
      details: expect.stringContaining('emulator defect'),
    });
  });
});

describe('a gRPC call', () => {
  test('has its timeout in any unit', () => {
    expect(['2H', '2M', '2S', '2m', '2000u', '2000000n'].map(timeoutMsOf)).toEqual([
      7_200_000, 120_000, 2_000, 2, 2, 2,
    ]);
  });

  test('is cancelled at its deadline, and is not OK while answers are unsent', async () => {
    const { open, many } = await start();
    // `Date` is frozen, so the deadline cannot pass before the responses are written.
    vi.setSystemTime(Date.now());
    onTestFinished(() => void vi.useRealTimers());
    const { read } = open('Many', { 'grpc-timeout': '20m' });
    const call = await many;
    for (let count = 0; count < 20; count++) call.write({ text: 'x'.repeat(100_000) });
    call.end();
    vi.useRealTimers();
    await once(call, 'cancelled');
    expect((await read()).code).toBe('DEADLINE_EXCEEDED');
  });

  test('outlives pings, and a deadline too far for one timer', async () => {
    const { open, many, session } = await start();
    const { read } = open('Many', { 'grpc-timeout': '720H' });
    const call = await many;
    for (let count = 0; count < 20; count++)
      expect(await new Promise((resolve) => session.ping(resolve))).toBeNull();
    expect(call.getDeadline()).toBeGreaterThan(Date.now() + 719 * 3_600_000);
    call.end();
    expect((await read()).code).toBe('OK');
  });

  test.each(['cancels', 'fails', 'hangs up'])(
    'is cancelled when its client %s, and ignores late writes',
    async (how) => {
      const { open, many, session } = await start();
      const { stream } = open('Many');
      const call = await many;
      call.pause();
      if (how === 'hangs up') session.destroy();
      else
        stream.close(
          how === 'cancels' ? constants.NGHTTP2_CANCEL : constants.NGHTTP2_INTERNAL_ERROR,
        );
      await once(call, 'cancelled');
      call.write({ text: 'late' });
      call.end();
      expect(call.cancelled).toBe(true);
    },
  );

  test('of a burst is handled in its order, and the first are answered before the last is handled', async () => {
    const { send, One } = await start();
    const texts = Array.from({ length: 100 }, (_, index) => String(index));
    const handledByThen = await Promise.all(
      texts.map((text) => send(frame(note(text))).then(() => One.mock.calls.length)),
    );
    expect(One.mock.calls.map(([call]) => call.request)).toMatchObject(
      texts.map((text) => ({ text })),
    );
    expect(handledByThen[0]).toBeLessThan(100);
  });

  test('of a burst ends its microtasks before the next is handled', async () => {
    const { roundTrip, One } = await start();
    // Opens the connection first, because data that arrives with the HTTP/2 preface is read in a
    // single callback.
    await roundTrip();
    const handledByThen = new Set<number>();
    One.mockImplementation((_, answer) => {
      queueMicrotask(() => handledByThen.add(One.mock.calls.length));
      answer(null, {});
    });
    await Promise.all(Array.from({ length: 50 }, roundTrip));
    expect(handledByThen.size).toBe(50);
  });

  test('that is cancelled while it waits behind a burst is not handled', async () => {
    const { open, roundTrip, One } = await start();
    const burst = Array.from({ length: 90 }, roundTrip);
    const last = open('One').stream.end(hello);
    await burst[0];
    last.close(constants.NGHTTP2_CANCEL);
    await Promise.all([...burst, roundTrip()]);
    expect(One).toHaveBeenCalledTimes(91);
  });

  test('is UNAVAILABLE when the port closes', async () => {
    const { client, many, server } = await start();
    const answer = client.ask(method('Many'), []);
    await Promise.all([once(await many, 'cancelled'), server.close()]);
    expect((await answer).code).toBe('UNAVAILABLE');
  });
});
