import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import type { ManualTime } from '../../../../src/emulator/core/time.ts';
import type { Environment } from '../../../../src/shared/core/options.ts';
import { startRedisCluster } from '../../../support/servers/redis-cluster.ts';
import {
  addressAuthority,
  startSecureRedisServer,
  testAuthority,
} from '../../../support/servers/redis-server.ts';
import { takeOverSystemTimers } from '../../../support/time/patient-system.ts';
import { claimedWith } from '../support/opened-stores.ts';

let time: ManualTime;
beforeEach(() => {
  time = takeOverSystemTimers();
});

describe('the store that a deployable opens', () => {
  test('is a Redis cluster with REDIS_CLUSTER=on', async () => {
    const cluster = await startRedisCluster();
    await claimedWith({ REDIS_CLUSTER: 'on', REDIS_URL: cluster.nodes[0]?.url }).finally(() =>
      cluster.close(),
    );
  });

  describe('is a Redis behind TLS', () => {
    const behindTls = async (
      certificate: 'server' | 'address',
      authority: Buffer,
      use: (url: string, file: string) => Promise<void>,
    ) => {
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
    /** The client keeps reconnecting, so startup fails only after its timeout of 5 s. */
    const expectCertificateRefused = async (environment: Environment) => {
      const warnings: object[] = [];
      const outcome = claimedWith(environment, warnings).catch((error: unknown) => error);
      await expect
        .poll(() => warnings)
        .toContainEqual({ reason: expect.stringContaining('certificate') });
      await time.advance(5_000);
      expect(await outcome).toMatchObject({ code: 'INVALID_SETTINGS' });
    };

    test('and a password, with the CA of REDIS_CA_FILE and not without it', () =>
      behindTls('server', testAuthority, async (url, file) => {
        await claimedWith({ REDIS_URL: url, REDIS_CA_FILE: file });
        await expectCertificateRefused({ REDIS_URL: url });
      }));

    test('whose certificate names its address in the subject alone, by that address and by no other name', () =>
      behindTls('address', addressAuthority, async (url, file) => {
        await claimedWith({
          REDIS_URL: url.replace('localhost', '127.0.0.1'),
          REDIS_CA_FILE: file,
        });
        await expectCertificateRefused({ REDIS_URL: url, REDIS_CA_FILE: file });
      }));
  });
});
