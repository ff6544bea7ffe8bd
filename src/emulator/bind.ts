import { once } from 'node:events';
import type { AddressInfo, Server } from 'node:net';

/** The ports of this process's latest emulators. */
const recentPorts: number[] = [];
const rememberedPorts = 1_000;
const maxTries = 20;

/**
 * Starts a server, and returns its port. With port 0, chooses a free port that no earlier emulator
 * in this process has used. A gRPC client that was left open keeps reconnecting to the old port,
 * and new clients for that port would share its back-off of up to two minutes.
 * @throws Error that names a port in use, or a host that is not this machine
 */
export async function bind(server: Server, port: number, host: string): Promise<number> {
  let bound = await bindOnce(server, port, host);
  for (let tries = 1; port === 0 && recentPorts.includes(bound) && tries < maxTries; tries++) {
    await new Promise((resolve) => server.close(resolve));
    bound = await bindOnce(server, port, host);
  }
  if (recentPorts.push(bound) > rememberedPorts) recentPorts.shift();
  return bound;
}

async function bindOnce(server: Server, port: number, host: string): Promise<number> {
  await once(server.listen(port, host), 'listening').catch(({ code, message }) => {
    if (code === 'EADDRINUSE') throw new Error(`port ${port} is in use`);
    throw new Error(`it cannot listen on ${host}:${port}: ${message}`);
  });
  return (server.address() as AddressInfo).port;
}
