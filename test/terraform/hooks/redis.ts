import {
  addressAuthority,
  type RedisServer,
  startSecureRedisServer,
} from '../../support/servers/redis-server.ts';
import type { Hooks } from '../provider/hooks.ts';
import { text } from '../provider/values.ts';

export type RedisServers = {
  readonly hooks: Hooks;
  /** Stops the servers that `terraform destroy` has not stopped. */
  stop(): Promise<void>;
};

/**
 * Runs a real Redis server for each Memorystore instance. Each server accepts only TLS, has one
 * password, and has its address in the certificate's subject.
 */
export function createRedisServers(): RedisServers {
  const servers = new Map<string, RedisServer>();
  return {
    hooks: {
      google_redis_instance: {
        async create({ id, auth_string }) {
          const server = await startSecureRedisServer('default', text(auth_string), 'address');
          servers.set(text(id), server);
          return {
            host: '127.0.0.1',
            port: server.port,
            server_ca_certs: [{ cert: String(addressAuthority) }],
          };
        },
        async delete({ id }) {
          await servers.get(text(id))?.kill();
        },
      },
    },
    async stop() {
      await Promise.all([...servers.values()].map((server) => server.kill()));
    },
  };
}
