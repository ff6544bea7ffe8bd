import type { RequestListener } from 'node:http';
import type { Identity } from '../../../../src/emulator/core/oidc.ts';
import type { Account } from '../../../../src/emulator/iam/accounts.ts';
import type { Tokens } from './tokens.ts';

export type MetadataParts = {
  readonly projectId: string;
  readonly account: Account;
  readonly tokens: Tokens;
  readonly identity: Identity;
};

/**
 * A fake metadata server, which answers the requests of Google's auth library for a machine that
 * runs as this account.
 */
export function metadataOf({
  projectId,
  account,
  tokens,
  identity,
}: MetadataParts): RequestListener {
  const { email } = account;
  const entries: Readonly<Record<string, (query: URLSearchParams) => string | Promise<string>>> = {
    instance: () => 'service-accounts/\n',
    'project/project-id': () => projectId,
    'universe/universe-domain': () => 'googleapis.com',
    'instance/service-accounts/default/email': () => email,
    'instance/service-accounts/default/token': () => JSON.stringify(tokens.issue(account)),
    'instance/service-accounts/default/identity': (query) =>
      identity.token({ email, audience: query.get('audience') ?? '' }),
  };
  return async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '/', 'http://127.0.0.1');
    const entry = entries[pathname.replace('/computeMetadata/v1/', '')];
    const status = request.headers['metadata-flavor'] !== 'Google' ? 403 : entry ? 200 : 404;
    response
      .writeHead(status, { 'metadata-flavor': 'Google' })
      .end(status === 200 ? await entry?.(searchParams) : '');
  };
}
