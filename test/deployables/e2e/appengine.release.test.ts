import { connect, createServer, type Server, type Socket } from 'node:net';
import { afterAll, expect, test } from 'vitest';
import { type Emulator, startEmulator } from '../../../src/emulator/server.ts';
import { startAppEngine } from '../../support/processes/deployables.ts';

const emulator: Emulator = await startEmulator({});
const settings = {
  GOOGLE_CLOUD_PROJECT: 'p',
  FINAL_TOPIC: 'final',
  TASK_QUEUES: 'projects/p/locations/l/queues/q',
};
const servers: Server[] = [];
const sockets = new Set<Socket>();

afterAll(async () => {
  for (const socket of sockets) socket.destroy();
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  await emulator.close();
});

/** A TCP server that counts connections, and proxies them to `onward` if that is given. */
async function startCountingProxy(onward?: string) {
  let connections = 0;
  const server = createServer((socket) => {
    connections += 1;
    const [host, port] = onward?.split(':') ?? [];
    const ends = onward ? [socket, connect(Number(port), host)] : [socket];
    for (const end of ends) sockets.add(end.on('error', () => {}));
    if (ends[1]) socket.pipe(ends[1]).pipe(socket);
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  return {
    port: typeof address === 'object' ? String(address?.port) : '',
    connections: () => connections,
  };
}

test('a warm-up opens the connections to Pub/Sub and Cloud Tasks that the first task needs', async () => {
  const [pubsub, tasks] = [
    await startCountingProxy(emulator.pubsub.address),
    await startCountingProxy(emulator.tasks.address),
  ];
  const hosts = {
    PUBSUB_EMULATOR_HOST: `127.0.0.1:${pubsub.port}`,
    CLOUD_TASKS_EMULATOR_HOST: `127.0.0.1:${tasks.port}`,
  };
  const app = await startAppEngine({ ...emulator.env, ...hosts, ...settings });
  const connections = () => [pubsub.connections(), tasks.connections()];
  expect(connections()).toEqual([0, 0]);
  const response = await fetch(`${app.url}/_ah/warmup`);
  expect([response.status, connections()]).toEqual([200, [1, 1]]);
  await app.kill();
});

test('an app whose port is in use reports EADDRINUSE and exits with 1', async () => {
  const { port } = await startCountingProxy();
  const started = startAppEngine({ ...emulator.env, ...settings, PORT: port });
  await expect(started).rejects.toThrow(/ended with 1: appengine does not start: .*EADDRINUSE/);
});
