import { randomUUID } from 'node:crypto';
import type { Account } from '../../../../src/emulator/iam/accounts.ts';

/** The access tokens that the metadata servers have issued. */
export function createTokens(lifetimeSeconds: number) {
  const tokens = new Map<string, { readonly account: Account; wasUsed: boolean }>();
  return {
    /** Issues an access token, in the response format of a metadata server. */
    issue(account: Account) {
      const token = `ya29.${randomUUID()}`;
      tokens.set(token, { account, wasUsed: false });
      return { access_token: token, expires_in: lifetimeSeconds, token_type: 'Bearer' };
    },
    accountOf(authorization = ''): Account | undefined {
      const found = tokens.get(authorization.replace(/^Bearer /, ''));
      if (found) found.wasUsed = true;
      return found?.account;
    },
    /**
     * Expires only the tokens that have been used. A token that is still on its way to a process
     * stays valid, so that a correct client cannot fail by chance.
     */
    expireUsed() {
      for (const [token, { wasUsed }] of tokens) if (wasUsed) tokens.delete(token);
    },
  };
}

export type Tokens = ReturnType<typeof createTokens>;
