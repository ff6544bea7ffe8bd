import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'vitest';
import { installedProvider, missingProvider, serveProvider } from '../mocked/google-provider.ts';
import { apis } from './mock/apis.ts';
import { type Mock, startMock } from './mock/server.ts';
import { findUnshareArguments, mockAddress } from './namespace.ts';

export interface IsolatedProvider {
  /** Attaches Terraform to the provider. Terraform itself makes no network call. */
  readonly env: Readonly<Record<string, string>>;
  readonly mock: Mock;
}

const missingNamespace =
  'need a network namespace (Linux with util-linux and iproute2, as root or with unprivileged user namespaces)';

const mockHost = `${mockAddress.host}:${mockAddress.port}`;

const providerSettings = {
  GOOGLE_OAUTH_ACCESS_TOKEN: 'made-up',
  GCE_METADATA_HOST: mockHost,
  GCE_METADATA_IP: mockHost,
  HTTP_PROXY: `http://${mockHost}`,
  HTTPS_PROXY: `http://${mockHost}`,
  ...Object.fromEntries(
    Object.entries(apis).map(([name, { variable, base }]) => [
      `GOOGLE_${variable}_CUSTOM_ENDPOINT`,
      `http://${mockHost}/${name}/${base}`,
    ]),
  ),
};

/**
 * Starts Google's provider and its mock for one test. The provider contacts Google even when every
 * endpoint is overridden, so it runs in a network namespace that has only loopback. Without such a
 * namespace, or without the provider, the test is skipped.
 *
 * @param cwd the folder from which the provider resolves the paths of files
 */
export async function startIsolatedProvider(
  context: TestContext,
  cwd: string,
): Promise<IsolatedProvider> {
  const { program } = installedProvider ?? context.skip(missingProvider);
  const unshareArguments = findUnshareArguments() ?? context.skip(missingNamespace);

  const folder = mkdtempSync(join(tmpdir(), 'ptk-provider-'));
  context.onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const socketPath = join(folder, 'mock');
  const mock = await startMock(socketPath);
  context.onTestFinished(mock.close);

  const launcher = join(import.meta.dirname, 'launcher.ts');
  const { env, close } = await serveProvider(folder, {
    command: 'unshare',
    cwd,
    args: [...unshareArguments, process.execPath, launcher, program, socketPath],
    // A temporary home folder keeps the provider from finding the developer's credentials.
    env: { ...providerSettings, HOME: folder },
  });
  context.onTestFinished(close);
  return { env, mock };
}
