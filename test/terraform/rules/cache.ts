import { deployedIn } from './deployables.ts';
import { blockOf, type Fields, type Rule, textOf, type World } from './world.ts';

type Cache = {
  readonly address: string;
  /** The host and port, as written in a URL. */
  readonly host: string;
  /** Empty if the cache requires no password. */
  readonly password: string;
  readonly isEncrypted: boolean;
  /** The CA certificates that sign the server's certificate. */
  readonly certificates: readonly string[];
  readonly configs: Fields;
};

const listOf = (value: unknown): readonly Fields[] => (value ?? []) as readonly Fields[];

function cachesIn(world: World): readonly Cache[] {
  const redis = world.all('google_redis_instance').map(({ address, values }) => ({
    address,
    host: `${values.host}:${values.port}`,
    password: textOf(values.auth_string),
    isEncrypted: values.transit_encryption_mode === 'SERVER_AUTHENTICATION',
    certificates: listOf(values.server_ca_certs).map(({ cert }) => textOf(cert)),
    configs: (values.redis_configs ?? {}) as Fields,
  }));
  const valkey = world.all('google_memorystore_instance').map(({ address, values }) => {
    const connections = listOf(blockOf(values, 'endpoints')?.connections).map((connection) =>
      blockOf(connection, 'psc_auto_connection'),
    );
    // Selects the primary endpoint, because the other endpoint is read-only.
    const primary = connections.find(
      (connection) => connection?.connection_type === 'CONNECTION_TYPE_PRIMARY',
    );
    return {
      address,
      host: `${primary?.ip_address}:${primary?.port}`,
      password: '',
      isEncrypted: values.transit_encryption_mode === 'SERVER_AUTHENTICATION',
      certificates: listOf(blockOf(values, 'managed_server_ca')?.ca_certs).flatMap(
        ({ certificates }) => certificates as string[],
      ),
      configs: (values.engine_configs ?? {}) as Fields,
    };
  });
  return [...redis, ...valkey];
}

export const cacheRules: readonly Rule[] = [
  {
    name: 'a cache never evicts a key',
    findings: (world) =>
      cachesIn(world)
        .filter(({ configs }) => configs['maxmemory-policy'] !== 'noeviction')
        .map(({ address }) => `${address}: maxmemory-policy must be noeviction`),
  },
  {
    name: 'who is told of a cache can reach it',
    findings: (world) =>
      deployedIn(world).flatMap(({ address, values, environment, files }) => {
        const { REDIS_URL, REDIS_CA_FILE = '' } = environment;
        if (!REDIS_URL || !URL.canParse(REDIS_URL)) return [];
        const { protocol, host, password } = new URL(REDIS_URL);
        const cache = cachesIn(world).find((other) => other.host === host);
        if (!cache) return [`${address}: REDIS_URL names ${host}, where no cache is`];
        const needed = cache.isEncrypted ? 'rediss:' : 'redis:';
        const file = files[REDIS_CA_FILE] ?? '';
        return [
          ...(protocol === needed
            ? []
            : [`REDIS_URL begins with ${protocol}; ${cache.address} takes ${needed}`]),
          ...(decodeURIComponent(password) === cache.password
            ? []
            : [`REDIS_URL has not the password of ${cache.address}`]),
          ...(cache.isEncrypted &&
          !cache.certificates.every((certificate) => file.includes(certificate))
            ? [`REDIS_CA_FILE has not the certificates of ${cache.address}`]
            : []),
          ...(textOf(blockOf(values, 'service_config')?.vpc_connector) === ''
            ? [`without vpc_connector it does not reach ${cache.address}`]
            : []),
        ].map((reason) => `${address}: ${reason}`);
      }),
  },
];
