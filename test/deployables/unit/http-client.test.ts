import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { brotliCompressSync, deflateSync, gzipSync } from 'node:zlib';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import {
  failureCodeOf,
  failureTextOf,
  headStartMsOf,
} from '../../../functions/decide-http-client.ts';
import { createHttpClient, type Post } from '../../../functions/http-client.ts';
import { causeCodesOf } from '../../../src/shared/core/errors.ts';
import { refusingAddress } from '../../support/servers/refusing-port.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

/** undici measures its time limits with a clock of its own, which is exact to a second. */
const undiciTime: { tick(ms: number): void } = createRequire(import.meta.url)(
  'undici/lib/util/timers.js',
);

type Answer = (socket: Socket) => unknown;

async function listening(server: Server): Promise<string> {
  server.on('connection', (socket) => onTestFinished(() => void socket.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A server that answers with raw bytes once a request's body, `{}`, has arrived. */
async function rawServer(answer: Answer) {
  const requests: string[] = [];
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket.on('error', () => {}));
    let text = '';
    socket.on('data', (chunk) => {
      text += chunk;
      if (!text.endsWith('{}')) return;
      requests.push(text);
      text = '';
      answer(socket);
    });
  });
  return { url: `http://${await listening(server)}/a%20b/ö?c=d#e`, requests, sockets };
}

const responds =
  (head: string, body: Buffer | string = ''): Answer =>
  (socket) => {
    socket.write(`HTTP/1.1 ${head}\r\ncontent-length: ${body.length}\r\n\r\n`);
    socket.write(body);
  };

const headers = { 'content-type': 'application/json', authorization: 'Bearer t' };

const bodyOf = (bytes: number) =>
  Buffer.from(new ArrayBuffer(bytes, { maxByteLength: bytes }))
    .fill('x')
    .fill('{}', bytes - 2);

function clientOf(url: string) {
  const system = manualSystem();
  const client = createHttpClient(new URL(url), system.clock);
  const post = async (more: Partial<Post> = {}) =>
    (await client)({
      headers,
      body: '{}',
      signal: new AbortController().signal,
      errorBodyBytes: 1_000,
      ...more,
    });
  const result = () =>
    post().then(
      ({ status, errorBody }) => `${status} ${errorBody}`,
      (error) => failureCodeOf(error),
    );
  return { post, result, time: system.time };
}

const resultOfFetch = (url: string) =>
  fetch(url, { method: 'POST', headers, body: '{}', redirect: 'manual' }).then(
    async (response) => `${response.status} ${response.ok ? '' : await response.text()}`,
    (error) => causeCodesOf(error)[0],
  );

describe('the HTTP client behaves as fetch does', () => {
  test('in the request that a server sees', async () => {
    const { url, requests } = await rawServer(responds('204 No Content'));
    await resultOfFetch(url);
    await clientOf(url).result();
    const [expected, sent] = requests.map((text) =>
      text
        .split('\r\n')
        .map((line) => line.replace(/^[\w-]+:/, (name) => name.toLowerCase()))
        .sort(),
    );
    expect(sent).toEqual(expected);
  });

  test.each<[string, Answer]>([
    ['a redirect', responds('307 Temporary Redirect\r\nlocation: /other')],
    ['an unknown status', responds('799 Odd', 'why')],
    ['early hints', responds('103 Early Hints\r\n\r\nHTTP/1.1 200 OK')],
    ['a gzip body', responds('500 No\r\ncontent-encoding: GZIP', gzipSync('why'))],
    ['a deflate body', responds('500 No\r\ncontent-encoding: deflate', deflateSync('why'))],
    ['a Brotli body', responds('500 No\r\ncontent-encoding: br', brotliCompressSync('why'))],
    ['an unknown encoding', responds('500 No\r\ncontent-encoding: constructor', 'why')],
    ['an HTTP/1.0 body', (socket) => socket.end('HTTP/1.0 500 No\r\n\r\nwhy')],
    ['headers that are too long', responds(`200 OK\r\nx: ${'x'.repeat(20_000)}`)],
    ['an upgrade', responds('101 Switching\r\nconnection: upgrade\r\nupgrade: websocket')],
    ['a closed connection', (socket) => socket.end()],
    ['half of the headers', (socket) => socket.end('HTTP/1.1 200 OK\r\nx')],
    ['a reset connection', (socket) => socket.resetAndDestroy()],
  ])('for %s', async (_, answer) => {
    const { url, requests } = await rawServer(answer);
    const result = await clientOf(url).result();
    expect(requests).toHaveLength(1);
    expect(result).toBeDefined();
    expect(result).toBe(await resultOfFetch(url));
  });

  const pem = (name: string) =>
    readFileSync(new URL(`../../support/servers/redis-tls/${name}.pem`, import.meta.url));

  test.each<[string, () => Promise<string>]>([
    ['a refused connection', refusingAddress],
    [
      'an untrusted certificate',
      () => listening(createTlsServer({ key: pem('server-key'), cert: pem('server') })),
    ],
    [
      'a server without TLS',
      () =>
        listening(
          createServer((socket) =>
            socket.on('error', () => {}).once('data', () => responds('400 No')(socket)),
          ),
        ),
    ],
  ])('for %s', async (_, start) => {
    const url = `https://${await start()}/`;
    const result = await clientOf(url).result();
    expect(result).toMatch(/^[A-Z_]+$/);
    expect(result).toBe(await resultOfFetch(url));
  });
});

describe('the HTTP client', () => {
  test('reuses a connection after a success and after an error', async () => {
    const statuses = ['200 OK', '500 No', '200 OK'];
    const { url, sockets } = await rawServer((socket) =>
      socket.write(`HTTP/1.1 ${statuses.shift()}\r\ncontent-length: 3\r\n\r\nwhy`),
    );
    const { result } = clientOf(url);
    for (const expected of ['200 ', '500 why', '200 ']) {
      expect(await result()).toBe(expected);
      await new Promise(setImmediate);
    }
    expect(sockets).toHaveLength(1);
  });

  test.each([
    ['204 No Content', 'content-length: 3', 'why'],
    ['204 No Content', 'transfer-encoding: chunked', '0\r\n\r\n'],
    ['304 Not Modified', 'content-length: 3', 'why'],
    ['304 Not Modified', 'transfer-encoding: chunked', '3\r\nwhy\r\n0\r\n\r\n'],
  ])(
    'does not take the late body of a %s with %s for the next response',
    async (status, header, body) => {
      const { url, sockets } = await rawServer((socket) => {
        if (socket.bytesWritten > 0) socket.write(body);
        socket.write(`HTTP/1.1 ${status}\r\n${header}\r\n\r\n`);
      });
      const { result } = clientOf(url);
      for (const _ of [1, 2]) {
        expect(await result()).toBe(status.slice(0, 4));
        await new Promise(setImmediate);
      }
      expect(sockets).toHaveLength(2);
    },
  );

  test('reuses a connection after a 204 that announces an empty body', async () => {
    const { url, sockets } = await rawServer(responds('204 No Content'));
    const { result } = clientOf(url);
    await result();
    await new Promise(setImmediate);
    expect([await result(), sockets.length]).toEqual(['204 ', 1]);
  });

  test.each([1, 2])(
    'closes a connection that the server would close after %i s',
    async (seconds) => {
      const { url, sockets } = await rawServer(
        responds(`200 OK\r\nkeep-alive: max=9, timeout=${seconds}`),
      );
      const { post } = clientOf(url);
      for (const _ of [1, 2]) await post().then(() => new Promise(setImmediate));
      expect(sockets).toHaveLength(2);
      await expect.poll(() => sockets[0]?.closed).toBe(true);
    },
  );

  test.each([
    [undefined, 4_000],
    ['timeout=5', 3_000],
    ['max=100, timeout=72', 70_000],
    ['timeout=86400', 600_000],
  ])('keeps a connection with the Keep-Alive header %j for %i ms', async (header, ms) => {
    const timers = vi.spyOn(globalThis, 'setTimeout');
    onTestFinished(() => timers.mockRestore());
    const { url } = await rawServer(responds(`200 OK${header ? `\r\nkeep-alive: ${header}` : ''}`));
    await clientOf(url).post();
    await expect.poll(() => timers.mock.calls.map(([, delayMs]) => delayMs)).toContain(ms);
  });

  test.each<[string, Answer, string]>([
    ['a reused connection is lost', (socket) => socket.end(), 'UND_ERR_SOCKET'],
    ['the server answers 421', responds('421 Misdirected Request'), '421 '],
  ])('does not send a request again if %s', async (_, answer, expected) => {
    const answers = [responds('204 No Content'), answer];
    const { url, requests, sockets } = await rawServer((socket) => answers.shift()?.(socket));
    const { result } = clientOf(url);
    await result();
    await new Promise(setImmediate);
    expect([await result(), requests.length, sockets.length]).toEqual([expected, 2, 1]);
  });

  test('gives up on a TLS handshake after 10 s', async () => {
    const { url, sockets } = await rawServer(() => {});
    const { result } = clientOf(url.replace('http', 'https'));
    const ended = result();
    await expect.poll(() => sockets).toHaveLength(1);
    undiciTime.tick(0);
    undiciTime.tick(11_000);
    expect(await ended).toBe('UND_ERR_CONNECT_TIMEOUT');
    await expect.poll(() => sockets[0]?.closed).toBe(true);
  });

  test('gives up on a response after 300 s', async () => {
    const { url, requests, sockets } = await rawServer(() => {});
    const { result } = clientOf(url);
    const ended = result();
    await expect.poll(() => requests).toHaveLength(1);
    undiciTime.tick(0);
    undiciTime.tick(301_000);
    expect(await ended).toBe('UND_ERR_HEADERS_TIMEOUT');
    await expect.poll(() => sockets[0]?.closed).toBe(true);
  });

  test('waits for a response that takes four minutes', async () => {
    const { url, requests, sockets } = await rawServer(() => {});
    const ended = clientOf(url).result();
    await expect.poll(() => requests).toHaveLength(1);
    undiciTime.tick(0);
    undiciTime.tick(240_000);
    responds('200 OK')(sockets[0] as Socket);
    expect(await ended).toBe('200 ');
  });

  test('gives a sink on this machine 20 ms to respond before it sends a large body', async () => {
    const { url, sockets } = await rawServer(responds('204 No Content'));
    const { post, time } = clientOf(url);
    const response = post({ body: bodyOf(1_000_001) });
    await expect.poll(() => sockets[0]?.bytesRead).toBeGreaterThan(0);
    expect(sockets[0]?.bytesRead).toBeLessThan(1_000);
    await time.advance(20);
    expect((await response).status).toBe(204);
    expect(headStartMsOf(new URL('https://a.example/'), 10_000_000)).toBe(0);
  });

  test('sends a large body to a sink that responds before it reads', async () => {
    const { url, sockets, requests } = await rawServer(() => {});
    const { post, time } = clientOf(url);
    const response = post({ body: bodyOf(1_000_001) });
    await expect.poll(() => sockets[0]?.bytesRead).toBeGreaterThan(0);
    responds('202 Accepted\r\nconnection: close')(sockets[0] as Socket);
    expect((await response).status).toBe(202);
    await time.advance(20);
    await expect.poll(() => requests[0]?.length).toBeGreaterThan(1_000_001);
  });

  test('keeps the text of a refusal that comes before a large body, and frees the body', async () => {
    const { url, sockets } = await rawServer(() => {});
    const { post, time } = clientOf(url);
    const body = bodyOf(1_000_001);
    const response = post({ body });
    await expect.poll(() => sockets[0]?.bytesRead).toBeGreaterThan(0);
    responds('422 No', 'why')(sockets[0] as Socket);
    expect(await response).toMatchObject({ status: 422, errorBody: 'why' });
    await time.advance(20);
    await expect.poll(() => body.length).toBe(0);
  });

  test('frees a large body once it is sent, or once its request has failed', async () => {
    const [sent, unsent] = [bodyOf(200_000), bodyOf(200_000)];
    const { url } = await rawServer(() => {});
    clientOf(url)
      .post({ body: sent })
      .catch(() => {});
    await expect(
      clientOf(`http://${await refusingAddress()}`).post({ body: unsent }),
    ).rejects.toThrow();
    await expect.poll(() => [sent.length, unsent.length]).toEqual([0, 0]);
  });

  test('closes the connection when the signal aborts', async () => {
    const stop = new AbortController();
    const { url, sockets } = await rawServer(() => stop.abort(new Error('too late')));
    await expect(clientOf(url).post({ signal: stop.signal })).rejects.toThrow('too late');
    await expect.poll(() => sockets[0]?.closed).toBe(true);
  });

  test('does not send a request whose signal aborts while it connects', async () => {
    const { url, requests } = await rawServer(responds('204 No Content'));
    const post = await createHttpClient(new URL(url), manualSystem().clock);
    const stop = new AbortController();
    const call = { headers, body: '{}', errorBodyBytes: 0 };
    const aborted = post({ ...call, signal: stop.signal });
    stop.abort(new Error('too late'));
    await expect(aborted).rejects.toThrow('too late');
    await post({ ...call, signal: new AbortController().signal });
    expect(requests).toHaveLength(1);
  });

  test('does not wait for the body of a success, and closes the connection if it never ends', async () => {
    const { url, sockets } = await rawServer((socket) =>
      socket.write('HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf'),
    );
    const { result, time } = clientOf(url);
    expect(await result()).toBe('200 ');
    await time.advance(1_000);
    await expect.poll(() => sockets[0]?.closed).toBe(true);
  });

  test('keeps the status and the text of a response whose body is cut off', async () => {
    const { url } = await rawServer((socket) =>
      socket.end('HTTP/1.1 500 No\r\ncontent-length: 9\r\n\r\nhalf'),
    );
    expect(await clientOf(url).result()).toBe('500 half');
  });

  test('reads only the start of a body that expands to 100 MB', async () => {
    const body = Buffer.concat(Array(100).fill(gzipSync('x'.repeat(1_000_000))));
    const { url } = await rawServer(responds('500 No\r\ncontent-encoding: gzip', body));
    expect(await clientOf(url).result()).toBe(`500 ${'x'.repeat(1_000)}`);
  });

  test('names each address that failed', () => {
    const errors = [new Error('no ::1'), new Error('no 127.0.0.1')];
    expect(failureTextOf(new AggregateError(errors))).toBe('no ::1, no 127.0.0.1');
  });

  test("leaves Node's own dispatcher to fetch", () => {
    const program = `
      const { createHttpClient } = await import('./functions/http-client.ts');
      await createHttpClient(new URL('http://127.0.0.1/'));
      const { Agent, getGlobalDispatcher } = await import('undici');
      console.log(getGlobalDispatcher() instanceof Agent);`;
    const cwd = new URL('../../..', import.meta.url);
    const output = execFileSync(process.execPath, ['--input-type=module', '-e', program], { cwd });
    expect(String(output)).toBe('false\n');
  });
});
