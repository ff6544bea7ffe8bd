import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { describe, expect, test } from 'vitest';
import { openDedupStore } from '../../src/shell/dedup-store.ts';
import { type Environment, readSettings } from '../../src/shell/settings.ts';
import { silentLog } from '../../src/testing/doubles.ts';
import { dedupRecord } from '../support/dedup-records.ts';
import { inForm } from '../support/long-form.ts';
import { startRedisCluster, startSecureNode } from '../support/redis-cluster.ts';
import { addressAuthority, nameAuthority, startRedisServer, startSecureRedisServer, testAuthority } from '../support/redis-server.ts';

/** Opens the store that the settings name, as a deployable does, and claims a key in it. */
async function claimedWith(environment: Environment) {
  const warnings: object[] = [];
  const settings = readSettings('redrive', { GOOGLE_CLOUD_PROJECT: 'ptk-shell', STORE: 'redis', ...environment });
  const { store, close } = await openDedupStore(settings, { ...silentLog, warn: (fields) => void warnings.push(fields) });
  try {
    const record = dedupRecord();
    await store.put('c~k', record, 'absent', 60_000);
    expect((await store.get('c~k'))?.record).toEqual(record);
  } finally {
    await close();
  }
  return warnings;
}

describe('the store that a deployable opens', () => {
  test('is a Redis cluster with REDIS_CLUSTER=on', async () => {
    const cluster = await startRedisCluster();
    await claimedWith({ REDIS_CLUSTER: 'on', REDIS_URL: cluster.nodes[0]?.url }).finally(() => cluster.close());
  });

  const authorities = [
    ['with an authority that Node trusts', 'server', testAuthority, ''],
    ['with the CA of REDIS_CA_FILE', 'server', testAuthority, 'ca.pem'],
    ['whose nodes are found by their address and named as the cluster is', 'named', nameAuthority, ''],
  ] as const;
  // A cluster takes seconds until it is ready.
  const tried = inForm({ short: authorities.slice(-1), long: authorities });
  test.each(tried)('is a Redis cluster behind TLS, %s', async (_, certificate, authority, file) => {
    const node = await startSecureNode(certificate, authority);
    const folder = await mkdtemp(join(tmpdir(), 'shell-stores-'));
    const trusted = getCACertificates('default');
    try {
      if (file) await writeFile(join(folder, file), authority);
      else setDefaultCACertificates([...trusted, authority.toString()]);
      await claimedWith({ REDIS_CLUSTER: 'on', REDIS_URL: node.url, ...(file && { REDIS_CA_FILE: join(folder, file) }) });
    } finally {
      setDefaultCACertificates(trusted);
      await node.kill();
      await rm(folder, { recursive: true });
    }
  });

  // Each waits until a client has given up.
  describe.concurrent('is a Redis behind TLS', () => {
    const behindTls = async (certificate: 'server' | 'address', authority: Buffer, use: (url: string, file: string) => Promise<void>) => {
      const server = await startSecureRedisServer('dedup', 'pass/word', certificate);
      const folder = await mkdtemp(join(tmpdir(), 'shell-stores-'));
      const file = join(folder, 'ca.pem');
      await writeFile(file, authority);
      try {
        await use(server.url, file);
      } finally {
        await server.kill();
        await rm(folder, { recursive: true });
      }
    };
    const refused = { code: 'INVALID_SETTINGS' };

    test('and a password, with the CA of REDIS_CA_FILE and not without it', () =>
      behindTls('server', testAuthority, async (url, file) => {
        await claimedWith({ REDIS_URL: url, REDIS_CA_FILE: file });
        await expect(claimedWith({ REDIS_URL: url })).rejects.toMatchObject(refused);
      }));

    test('whose certificate names its address in the subject alone, by that address and by no other name', () =>
      behindTls('address', addressAuthority, async (url, file) => {
        await claimedWith({ REDIS_URL: url.replace('localhost', '127.0.0.1'), REDIS_CA_FILE: file });
        await expect(claimedWith({ REDIS_URL: url, REDIS_CA_FILE: file })).rejects.toMatchObject(refused);
      }));
  });

  test.each([
    ['noeviction', []],
    ['volatile-lru', [{ policy: 'volatile-lru' }]],
  ])('with maxmemory-policy %s is warned about by %j', async (policy, warnings) => {
    const server = await startRedisServer('--maxmemory-policy', policy);
    expect(await claimedWith({ REDIS_URL: server.url }).finally(() => server.kill())).toEqual(warnings);
  });
});
