import { type IncomingMessage, type ServerResponse, request as send } from 'node:http';
import {
  type ClientHttp2Session,
  connect,
  constants,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';

const ignore = () => {};

/** Forwards gRPC calls to the emulator, over one connection per emulator port. */
export function createGrpcForwarder() {
  const sessions = new Map<string, ClientHttp2Session>();
  const sessionTo = (address: string) => {
    const known = sessions.get(address);
    if (known && !known.closed && !known.destroyed) return known;
    const session = connect(`http://${address}`).on('error', ignore);
    sessions.set(address, session);
    return session;
  };
  return {
    forward(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, address: string): void {
      const upstream = sessionTo(address).request({
        ...withoutToken(headers),
        ':scheme': 'http',
        ':authority': address,
      });
      let trailers: IncomingHttpHeaders = {};
      upstream.on('trailers', (given) => {
        trailers = given;
      });
      upstream.on('response', (answer) => {
        if (stream.closed || stream.destroyed) return;
        const isOver = answer['grpc-status'] !== undefined;
        stream.respond(answer, { endStream: isOver, waitForTrailers: !isOver });
        if (!isOver) upstream.pipe(stream.on('wantTrailers', () => stream.sendTrailers(trailers)));
      });
      upstream.on('error', () => stream.close(constants.NGHTTP2_INTERNAL_ERROR));
      stream.on('close', () => upstream.close(constants.NGHTTP2_CANCEL));
      stream.pipe(upstream);
    },
    close() {
      for (const session of sessions.values()) session.destroy();
    },
  };
}

export function forwardRest(
  request: IncomingMessage,
  response: ServerResponse,
  address: string,
): void {
  const headers = { ...withoutToken(request.headers), host: address };
  const upstream = send(
    `http://${address}${request.url}`,
    { method: request.method, headers, agent: false },
    (answer) => {
      const { connection: _, ...others } = answer.headers;
      answer.pipe(response.writeHead(answer.statusCode ?? 502, others));
    },
  );
  upstream.on('error', () => response.destroy());
  response.on('close', () => upstream.destroy());
  request.pipe(upstream);
}

/**
 * Removes the access token. The emulator identifies the caller by the port that is called, and
 * would refuse a token that this proxy has issued.
 */
const withoutToken = ({ authorization: _, ...others }: IncomingHttpHeaders) => others;
