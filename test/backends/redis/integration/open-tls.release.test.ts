import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { describe, test } from 'vitest';
import { startSecureNode } from '../../../support/servers/redis-cluster.ts';
import { nameAuthority, testAuthority } from '../../../support/servers/redis-server.ts';
import { stretchSystemTimeouts } from '../../../support/time/patient-system.ts';
import { claimedWith } from '../support/opened-stores.ts';

/** Each Redis cluster takes two seconds to become ready. */
describe('the store that a deployable opens', () => {
  const authorities = [
    ['with an authority that Node trusts', 'server', testAuthority, ''],
    ['with the CA of REDIS_CA_FILE', 'server', testAuthority, 'ca.pem'],
    [
      'whose nodes are found by their address and named as the cluster is',
      'named',
      nameAuthority,
      '',
    ],
  ] as const;
  test.each(authorities)(
    'is a Redis cluster behind TLS, %s',
    async (_, certificate, authority, file) => {
      stretchSystemTimeouts();
      const node = await startSecureNode(certificate, authority);
      const folder = await mkdtemp(join(tmpdir(), 'shell-stores-'));
      const trusted = getCACertificates('default');
      try {
        if (file) await writeFile(join(folder, file), authority);
        else setDefaultCACertificates([...trusted, authority.toString()]);
        await claimedWith({
          REDIS_CLUSTER: 'on',
          REDIS_URL: node.url,
          ...(file && { REDIS_CA_FILE: join(folder, file) }),
        });
      } finally {
        setDefaultCACertificates(trusted);
        await node.kill();
        await rm(folder, { recursive: true });
      }
    },
  );
});
