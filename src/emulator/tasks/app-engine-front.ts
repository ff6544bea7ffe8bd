import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

/** Headers that are not forwarded: those that only App Engine may set, and hop-by-hop headers. */
const strippedHeaders = /^(x-appengine-.*|x-google-.*|connection|keep-alive|upgrade)$/i;

/**
 * Emulates the public front end of an App Engine app on loopback: a proxy that strips the headers
 * that outside callers may not set.
 */
export async function createAppEngineFront({ target }: { target: string }) {
  const server = createServer((incoming, answer) => forward(incoming, answer, target));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () =>
      new Promise<void>((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

function forward(incoming: IncomingMessage, answer: ServerResponse, target: string): void {
  const { hostname, port } = new URL(target);
  const { method, url, rawHeaders } = incoming;
  const outgoing = request(
    {
      hostname,
      port,
      method,
      path: url,
      headers: forwardedHeaders(rawHeaders),
      setHost: false,
      agent: false,
    },
    (response) => {
      answer.writeHead(
        response.statusCode ?? 502,
        response.statusMessage,
        forwardedHeaders(response.rawHeaders),
      );
      response.pipe(answer);
      response.on('error', () => answer.destroy());
    },
  );
  outgoing.on('error', (error) => {
    if (answer.headersSent) answer.destroy();
    else
      answer
        .writeHead(502, { 'content-type': 'text/plain' })
        .end(`The App Engine app at ${target} does not answer: ${error.message}\n`);
  });
  answer.on('close', () => outgoing.destroy());
  incoming.pipe(outgoing);
}

/** Filters raw headers, which preserves the case of names and keeps repeated headers separate. */
function forwardedHeaders(rawHeaders: readonly string[]): string[] {
  const pairs = rawHeaders.flatMap((name, index) =>
    index % 2 === 0 ? [[name, rawHeaders[index + 1] ?? '']] : [],
  );
  return pairs.filter(([name = '']) => !strippedHeaders.test(name)).flat();
}
