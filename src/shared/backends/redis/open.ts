import { isIP } from 'node:net';
import * as tls from 'node:tls';
import { invalid, textOf } from '../../core/errors.ts';
import type { Log } from '../../core/ports.ts';
import { system } from '../../core/time.ts';
import { loadClient } from '../packages.ts';
import { readCaFile } from './ca-file.ts';
import { redisClientOptions, silentMs } from './client.ts';
import { watchCpuPauses } from './cpu-pauses.ts';

type RedisAddress = { readonly url: string; readonly caFile: string; readonly isCluster: boolean };

/**
 * Creates a client of one server or of a cluster. `connect` resolves once the server has answered.
 * @throws INVALID_SETTINGS
 */
export async function openRedis({ url, caFile, isCluster }: RedisAddress, log: Log) {
  const onError = (error: unknown) => log.warn({ reason: textOf(error) }, 'connection to Redis');
  const { protocol, hostname, username, password } = new URL(url);
  const checkServerIdentity = identityCheck(hostname);
  const ca = caFile && { ca: await readCaFile(caFile) };
  const secured =
    protocol === 'rediss:' || ca
      ? { socket: { tls: true as const, checkServerIdentity, ...ca } }
      : {};
  if (isCluster) {
    // Nodes that are discovered later use the login of the first node.
    const login = {
      ...(username && { username: decodeURIComponent(username) }),
      ...(password && { password: decodeURIComponent(password) }),
    };
    const { createCluster } = await importRedis();
    const client = createCluster({
      rootNodes: [{ url }],
      defaults: redisClientOptions({ ...secured, ...login }),
    });
    client.on('error', onError);
    return { client, connect: () => client.connect() };
  }
  const { createClient } = await loadClient('redis', importRedis);
  const client = createClient(redisClientOptions({ url, ...secured }));
  // A process without CPU sends no pings, so its idle connection times out when it wakes, and is
  // replaced. A cluster reports no timeout of a node.
  let standstill: ReturnType<typeof watchCpuPauses> | undefined;
  client.once('ready', () => {
    standstill = watchCpuPauses(system.clock, silentMs / 2);
    client.once('end', standstill.stop);
  });
  client.on('error', (error: unknown) => {
    if (textOf(error).startsWith('Socket timeout') && standstill?.hasJustEnded())
      log.debug({}, 'connection to Redis renewed after a pause');
    else onError(error);
  });
  return { client, connect: () => client.connect().then(() => client.ping()) };
}

/**
 * Bundlers accept a missing package only if it is imported in a `try` block.
 * @throws INVALID_SETTINGS if it is not installed
 */
async function importRedis() {
  try {
    return await import('redis');
  } catch (error) {
    const { code } = Object(error);
    if (code !== 'ERR_MODULE_NOT_FOUND' && code !== 'MODULE_NOT_FOUND') throw error;
    throw invalid(
      'keys in Redis need the package redis, which is not installed: npm install redis',
    );
  }
}

/**
 * Node looks for an IP address only in a certificate's alternative names; Memorystore puts it in
 * the subject (`docs/internals/facts.md` E). The nodes of a cluster are reached by their addresses,
 * but their certificates may be for the cluster's host name.
 */
function identityCheck(named: string) {
  return (host: string, certificate: tls.PeerCertificate): Error | undefined => {
    const isAddressOfSubject =
      isIP(host) !== 0 &&
      certificate.subjectaltname === undefined &&
      certificate.subject.CN === host;
    const isNamed = () => tls.checkServerIdentity(named, certificate) === undefined;
    return isAddressOfSubject || isNamed() ? undefined : tls.checkServerIdentity(host, certificate);
  };
}
