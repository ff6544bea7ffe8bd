import { RpcError, status } from '../core/grpc.ts';
import type { Binding } from '../core/iam.ts';
import type { Lookups, Need } from '../core/methods.ts';
import type { Identity } from '../core/oidc.ts';
import { isAllowed } from './decide.ts';
import type { Grant } from './grants.ts';
import { refusalOf } from './refusal.ts';

/** The account that callers have on the emulator's main ports. It has every permission. */
export const owner = 'owner';

/** A permission that a call of an account needed. `account` is an email address, or `owner`. */
export type PermissionUse = {
  readonly account: string;
  readonly permission: string;
  readonly resource: string;
};

/** Stores the grants, authorizes calls, and records the permissions that the calls needed. */
export type Authority = ReturnType<typeof createAuthority>;

export type AuthorityParts = Lookups & {
  readonly identity: Identity;
  bindingsOf(resource: string): readonly Binding[];
};

export function createAuthority({ identity, bindingsOf, topicOf }: AuthorityParts) {
  const grants = new Map<string, readonly Grant[]>();
  const [used, denied] = [createUses(), createUses()];
  const has = (account: string, need: Need) =>
    account === owner ||
    isAllowed(account, grants.get(account) ?? [], bindingsOf(need.resource), need);
  return {
    topicOf,
    /** Replaces the grants of an account. */
    grant: (email: string, given: readonly Grant[]): void => void grants.set(email, given),
    /**
     * Identifies the account that makes a call. On an account's own port, that is the port's
     * account. On the main ports, an access token may name another account.
     * @throws UNAUTHENTICATED
     */
    callerOf(ofPort: string, authorization: string | undefined): string {
      // Only a token in Google's format names an account. Clients also send others, such as
      // `owner`.
      const [, token] = /^Bearer (ya29\..+)$/i.exec(authorization ?? '') ?? [];
      if (token === undefined || ofPort !== owner) return ofPort;
      const access = identity.accessOf(token);
      if (access) return access.email;
      throw new RpcError(
        status.UNAUTHENTICATED,
        'the access token has expired, or is not of this emulator',
      );
    },
    /** The subset of `permissions` that an account has on a resource. No use is recorded. */
    held: (account: string, resource: string, permissions: readonly string[]): string[] =>
      permissions.filter((permission) => has(account, { permission, resource })),
    /** @throws PERMISSION_DENIED */
    demand(account: string, rpc: string, needs: readonly Need[]): void {
      const missing = needs.filter((need) => !has(account, need));
      denied.add(account, missing);
      if (missing[0]) throw refusalOf(rpc, account, missing[0]);
      used.add(account, needs);
    },
    used: used.list,
    denied: denied.list,
  };
}

function createUses() {
  const uses = new Map<string, PermissionUse>();
  return {
    add(account: string, needs: readonly Need[]) {
      for (const need of needs)
        uses.set(`${account} ${need.permission} ${need.resource}`, { account, ...need });
    },
    list: () =>
      [...uses].sort(([one], [other]) => (one < other ? -1 : 1)).map(([, use]) => ({ ...use })),
  };
}
