import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';

/**
 * Serves a handler on a free port of this machine, for an emulator to call.
 * @param isStandby whether the process may end while the server listens
 */
export async function serveOnLoopback(
  listener: (request: IncomingMessage, response: ServerResponse) => Promise<void>,
  isStandby = false,
) {
  const server = createServer((request, response) => void listener(request, response));
  await new Promise<void>((resolve, reject) =>
    server.once('error', reject).listen(0, '127.0.0.1', resolve),
  );
  if (isStandby) server.unref();
  const address = server.address();
  return {
    url: `http://127.0.0.1:${typeof address === 'object' && address ? address.port : 0}`,
    async close(): Promise<void> {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}
