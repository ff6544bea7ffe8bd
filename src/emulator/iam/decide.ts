import type { Binding } from '../core/iam.ts';
import type { Need } from '../core/methods.ts';
import type { Grant } from './grants.ts';
import { rolePermissions } from './roles.ts';

/** Whether an account's grants, or the bindings of the resource's policy, give it a permission. */
export function isAllowed(
  email: string,
  grants: readonly Grant[],
  bindings: readonly Binding[],
  { permission, resource }: Need,
): boolean {
  const gives = ({ role, permissions }: Grant) =>
    permissions?.includes(permission) ?? rolePermissions.get(role)?.has(permission);
  if (grants.some((grant) => gives(grant) && covers(grant.on, resource))) return true;
  const names = [`serviceAccount:${email}`, `user:${email}`, 'allUsers', 'allAuthenticatedUsers'];
  // Conditional bindings are ignored. Assuming that a condition holds could allow a call that
  // Google Cloud rejects.
  return bindings.some(
    (binding) =>
      !binding.condition &&
      gives(binding) &&
      binding.members.some((member) => names.includes(member)),
  );
}

function covers(on: string | undefined, resource: string): boolean {
  if (on === undefined || on === resource || resource.startsWith(`${on}/`)) return true;
  // A service account's address identifies it; its project may be given as "-".
  const account = serviceAccountIn(on);
  return account !== undefined && account === serviceAccountIn(resource);
}

const serviceAccountIn = (name: string) =>
  /^projects\/[^/]+\/serviceAccounts\/(.+)$/.exec(name)?.[1];
