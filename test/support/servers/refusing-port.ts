import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { afterAll } from 'vitest';

/**
 * `127.0.0.1:PORT` of a port that refuses connections until the tests of the file are over. The
 * port is the local end of an open connection, so no other process can start to listen on it.
 */
export async function refusingAddress(): Promise<string> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const holder = connect({
    host: '127.0.0.1',
    port: (server.address() as AddressInfo).port,
    localAddress: '127.0.0.1',
  });
  await once(holder, 'connect');
  afterAll(() => {
    holder.destroy();
    server.close();
  });
  return `127.0.0.1:${holder.localPort}`;
}
