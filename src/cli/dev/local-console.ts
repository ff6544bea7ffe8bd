import type { RequestListener } from 'node:http';
import { consoleRoutes } from '../../console/emulator.ts';
import type { Routes } from '../../emulator/server.ts';
import { isLoopbackAddress } from './decide-host.ts';

const refuse: RequestListener = (_, response) =>
  void response
    .writeHead(403, { 'content-type': 'text/plain' })
    .end(
      "this console answers only loopback clients; run pubsub-toolkit console on your machine, with the emulator's variables\n",
    );

/** Serves the console by the client's address, because a client can send any `Host` header. */
export function localConsoleRoutes(): Routes {
  const routes = consoleRoutes();
  return (request, ...rest) => {
    const listener = routes(request, ...rest);
    return listener && (isLoopbackAddress(request.socket.remoteAddress) ? listener : refuse);
  };
}
