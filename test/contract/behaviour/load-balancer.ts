import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { onTestFinished } from 'vitest';
import type { Receiver } from '../../../src/entry/index.ts';

/** A push endpoint that passes requests to its receivers in turn, until the test ends. */
export async function startLoadBalancer(): Promise<{ url: string; receivers: Set<Receiver> }> {
  const receivers = new Set<Receiver>();
  let turn = 0;
  const server = createServer((request, response) => {
    const receiver = [...receivers][turn++ % receivers.size];
    if (receiver) void receiver.listener(request, response);
    else response.writeHead(503).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/push`, receivers };
}
