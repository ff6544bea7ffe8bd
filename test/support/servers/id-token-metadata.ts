import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export type Metadata = {
  /** Environment variables that make this server a process's only source of credentials. */
  readonly env: Readonly<Record<string, string>>;
  close(): Promise<void>;
};

/**
 * A metadata server on loopback that has only OIDC tokens.
 * @param issue returns `undefined` to refuse a request
 */
export async function startIdTokenMetadata(
  issue: (audience: string) => Promise<string | undefined> | string | undefined,
): Promise<Metadata> {
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '/', 'http://127.0.0.1');
    const token =
      pathname === '/computeMetadata/v1/instance/service-accounts/default/identity' &&
      request.headers['metadata-flavor'] === 'Google' &&
      (await issue(searchParams.get('audience') ?? ''));
    response.writeHead(token ? 200 : 404, { 'metadata-flavor': 'Google' }).end(token || '');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  // An empty home folder, because Google's auth library would prefer credentials that it finds
  // there.
  const home = mkdtempSync(join(tmpdir(), 'ptk-home-'));
  return {
    env: {
      GCE_METADATA_HOST: `127.0.0.1:${(server.address() as AddressInfo).port}`,
      METADATA_SERVER_DETECTION: 'assume-present',
      HOME: home,
    },
    async close() {
      server.close().closeAllConnections();
      await once(server, 'close');
      rmSync(home, { recursive: true });
    },
  };
}
