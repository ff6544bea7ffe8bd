import type { RequestListener } from 'node:http';
import { consoleRoutes } from '../../console/emulator.ts';
import { isOwnHost } from '../../console/guard.ts';
import type { Routes } from '../../emulator/server.ts';
import { isLoopbackAddress } from './decide-host.ts';
import { consoleUrlOf } from './lines.ts';

const refusing =
  (text: string): RequestListener =>
  (_, response) =>
    void response.writeHead(403, { 'content-type': 'text/plain' }).end(`${text}\n`);

/**
 * Serves the console only to loopback clients. Checks the client's address, because a client can
 * send any `Host` header.
 */
export function localConsoleRoutes(): Routes {
  const routes = consoleRoutes();
  return (request, emulator, hosts) => {
    const listener = routes(request, emulator, hosts);
    if (!listener) return undefined;
    if (!isLoopbackAddress(request.socket.remoteAddress))
      return refusing(
        "this console answers only loopback clients; run pubsub-toolkit console on your machine, with the emulator's variables",
      );
    // Check the host here, because the console's own refusal suggests an option that `dev` lacks.
    return isOwnHost(request.headers.host, hosts)
      ? listener
      : refusing(
          `this host name is not allowed; open this console at ${consoleUrlOf(emulator.env)}`,
        );
  };
}
