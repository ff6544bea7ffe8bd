import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';

/** Simulates an application's own async context. During a push, its value is `request NAME`. */
export const caller = new AsyncLocalStorage<string>();

/** Handles a push request whose body is already parsed, as in Express. */
export type Receiver = {
  listener(request: IncomingMessage & { body: unknown }, response: ServerResponse): unknown;
};

/** A push endpoint that passes requests to its receivers in turn, until the test ends. */
export async function startLoadBalancer(): Promise<{ url: string; receivers: Set<Receiver> }> {
  const receivers = new Set<Receiver>();
  let turn = 0;
  const server = createServer(async (request, response) => {
    const body = await text(request)
      .then(JSON.parse)
      .catch(() => undefined);
    const receiver = [...receivers][turn++ % receivers.size];
    if (receiver)
      caller.run(`request ${body?.message?.attributes?.name}`, () =>
        receiver.listener(Object.assign(request, { body }), response),
      );
    else response.writeHead(503).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/push`, receivers };
}
