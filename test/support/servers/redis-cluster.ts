import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient, type RedisClientOptions } from 'redis';
import { freePort, runProgram } from '../../../tools/scripts/servers/processes.ts';
import { until } from '../time/until.ts';
import { type RedisServer, startRedisServer, startSecureRedisServer } from './redis-server.ts';

export type RedisCluster = {
  readonly nodes: readonly RedisServer[];
  /** How many keys each node holds. */
  sizes(): Promise<number[]>;
  forgetScripts(): Promise<void>;
  close(): Promise<void>;
};

const slots = 16_384;

/** Three primaries that share the slots, and no replicas. */
export async function startRedisCluster(): Promise<RedisCluster> {
  const folder = await mkdtemp(join(tmpdir(), 'ptk-redis-cluster-'));
  const nodes = await Promise.all(
    ['a', 'b', 'c'].map(async (name) => {
      // The default cluster bus port, port + 10000, may exceed 65535.
      const bus = await freePort();
      const cluster = [
        '--cluster-enabled',
        'yes',
        '--cluster-port',
        String(bus),
        '--cluster-config-file',
        `${name}.conf`,
      ];
      const server = await startRedisServer('--dir', folder, ...cluster);
      return { server, bus, client: await createClient({ url: server.url }).connect() };
    }),
  );
  await Promise.all(
    nodes.map(async ({ client }, index) => {
      const from = Math.ceil((slots * index) / nodes.length);
      const to = Math.ceil((slots * (index + 1)) / nodes.length) - 1;
      await client.sendCommand(['CLUSTER', 'ADDSLOTSRANGE', String(from), String(to)]);
      await client.sendCommand(['CLUSTER', 'SET-CONFIG-EPOCH', String(index + 1)]);
    }),
  );
  // Every pair meets directly, which is faster than gossip.
  for (const [index, { client }] of nodes.entries()) {
    for (const { server, bus } of nodes.slice(index + 1))
      await client.sendCommand(['CLUSTER', 'MEET', '127.0.0.1', String(server.port), String(bus)]);
  }
  for (const { client } of nodes) await untilClusterIsUp(client, nodes.length);
  return {
    nodes: nodes.map(({ server }) => server),
    sizes: () => Promise.all(nodes.map(({ client }) => client.dbSize())),
    forgetScripts: async () =>
      void (await Promise.all(nodes.map(({ client }) => client.scriptFlush()))),
    async close() {
      for (const { client } of nodes) client.destroy();
      await Promise.all(nodes.map(({ server }) => server.kill()));
      await rm(folder, { recursive: true, force: true });
    },
  };
}

function untilClusterIsUp(
  client: { sendCommand(args: string[]): Promise<unknown> },
  nodes: number,
): Promise<void> {
  return until('the Redis cluster is up', async () => {
    const info = String(await client.sendCommand(['CLUSTER', 'INFO']));
    return info.includes('cluster_state:ok') && info.includes(`cluster_known_nodes:${nodes}`);
  });
}

/** Starts a single-node cluster that announces the given port to clients. */
export async function startLoneNode(announcedPort: number): Promise<RedisServer> {
  const announced = [
    '--cluster-announce-ip',
    '127.0.0.1',
    '--cluster-announce-port',
    String(announcedPort),
  ];
  return loneNode({}, (...cluster) => startRedisServer(...cluster, ...announced));
}

/** Starts a single-node cluster that accepts only TLS and is reached by IP address. */
export function startSecureNode(
  certificate: 'server' | 'named',
  authority: Buffer,
): Promise<RedisServer> {
  const socket = { tls: true as const, ca: authority };
  return loneNode({ socket }, (...cluster) =>
    startSecureRedisServer('ptk', 'pass/word', certificate, '--tls-cluster', 'yes', ...cluster),
  );
}

async function loneNode(
  options: RedisClientOptions,
  start: (...args: string[]) => Promise<RedisServer>,
): Promise<RedisServer> {
  const folder = await mkdtemp(join(tmpdir(), 'ptk-redis-node-'));
  const bus = String(await freePort());
  const server = await start(
    '--dir',
    folder,
    '--cluster-enabled',
    'yes',
    '--cluster-port',
    bus,
    '--cluster-config-file',
    'node.conf',
  );
  const client = await createClient({ url: server.url, ...options }).connect();
  await client.sendCommand(['CLUSTER', 'ADDSLOTSRANGE', '0', String(slots - 1)]);
  await untilClusterIsUp(client, 1);
  client.destroy();
  const kill = async () => {
    await server.kill();
    await rm(folder, { recursive: true, force: true });
  };
  return { ...server, kill };
}

/** Starts a sentinel that monitors one server, named `main`, at the given port. */
export async function startSentinel(port: number): Promise<Pick<RedisServer, 'port' | 'kill'>> {
  const folder = await mkdtemp(join(tmpdir(), 'ptk-redis-sentinel-'));
  const file = join(folder, 'sentinel.conf');
  const own = await freePort();
  await writeFile(file, `port ${own}\nbind 127.0.0.1\nsentinel monitor main 127.0.0.1 ${port} 1\n`);
  const begun = Promise.withResolvers<void>();
  const { kill } = await runProgram({
    name: 'redis-sentinel',
    command: 'redis-server',
    args: [file, '--sentinel'],
    env: {},
    untilReady: () => begun.promise,
    onLine: (line) => line.includes('+monitor') && begun.resolve(),
  });
  return {
    port: own,
    async kill() {
      await kill();
      await rm(folder, { recursive: true, force: true });
    },
  };
}
