import { aborted, invalidArgument, type Protos, RpcError, readProtos, status } from './grpc.ts';
import type { Journal } from './journal.ts';

export type Binding = {
  readonly role: string;
  readonly members: readonly string[];
  readonly condition: { readonly expression: string } | null;
};
type Policy = {
  readonly version: number;
  readonly bindings: readonly Binding[];
  readonly auditConfigs: readonly object[];
  readonly etag: Buffer;
};

/** The Cloud Tasks protos include google.iam.v1; the Pub/Sub protos do not. */
export const tasksAndIamProtos = (): Protos => readProtos('@google-cloud/tasks');

/**
 * The IAM policies of one service, by the names of their resources. Only a strict emulator enforces
 * them.
 */
export type Policies = ReturnType<typeof createPolicies>;

const noPolicy: Policy = { version: 0, bindings: [], auditConfigs: [], etag: Buffer.from('0') };

/** Creates a service's store of IAM policies, and loads any policies saved in the data folder. */
export function createPolicies(kind: string, journal: Journal) {
  const policies = new Map(journal.load<Policy>(kind));
  return {
    get: (resource: string): Policy => policies.get(resource) ?? noPolicy,
    set(resource: string, policy: Policy): void {
      policies.set(resource, policy);
      journal.put(kind, resource, policy);
    },
    /**
     * Called when a resource is deleted, so that a new resource of the same name starts without a
     * policy.
     */
    drop(resource: string): void {
      if (policies.delete(resource)) journal.delete(kind, resource);
    },
  };
}

type ResourceRequest = { readonly resource: string };

/**
 * The handlers of google.iam.v1.IAMPolicy, keyed by RPC name.
 *
 * @param find throws INVALID_ARGUMENT for a malformed name and NOT_FOUND for a missing resource
 */
export function iamMethods(policies: Policies, find: (resource: string) => unknown) {
  return {
    GetIamPolicy({
      resource,
      options,
    }: ResourceRequest & { options: { requestedPolicyVersion: number } | null }) {
      find(resource);
      checkVersion(options?.requestedPolicyVersion ?? 0);
      return policies.get(resource);
    },
    SetIamPolicy({
      resource,
      policy,
      updateMask,
    }: ResourceRequest & {
      policy: Policy | null;
      updateMask: { paths: readonly string[] } | null;
    }) {
      find(resource);
      if (!policy) throw invalidArgument('policy is missing');
      const next = updatedPolicy(
        policies.get(resource),
        policy,
        updateMask?.paths.length ? updateMask.paths : ['bindings'],
      );
      policies.set(resource, next);
      return next;
    },
    TestIamPermissions({
      resource,
      permissions,
    }: ResourceRequest & { permissions: readonly string[] }) {
      const wrong = permissions.find((permission) => !/^\w+\.\w+\.\w+$/.test(permission));
      if (wrong !== undefined)
        throw invalidArgument(`"${wrong}" is not a permission of the form service.resource.verb`);
      // For a service account, answer as the IAM API's `testIamPermissions` would. The emulator
      // treats every service account as existing.
      if (/^projects\/[^/]+\/serviceAccounts\/[^/]+$/.test(resource)) return { permissions };
      try {
        find(resource);
        return { permissions };
      } catch (error) {
        if (error instanceof RpcError && error.code === status.NOT_FOUND)
          return { permissions: [] };
        throw error;
      }
    },
  };
}

/**
 * The etag is a change counter. A policy without an etag overwrites the current policy
 * unconditionally.
 */
function updatedPolicy(current: Policy, requested: Policy, paths: readonly string[]): Policy {
  const unknown = paths.find(
    (path) => !['bindings', 'etag', 'version', 'audit_configs'].includes(path),
  );
  if (unknown !== undefined)
    throw invalidArgument(`update_mask names "${unknown}", which is not a field of a policy`);
  checkVersion(requested.version);
  for (const binding of requested.bindings) checkBinding(binding, requested.version);
  if (requested.etag.length > 0 && !current.etag.equals(requested.etag))
    throw aborted('the policy has changed since its etag was read; read it again');
  const bindings = (paths.includes('bindings') ? requested : current).bindings.filter(
    ({ members }) => members.length > 0,
  );
  return {
    version: bindings.some(({ condition }) => condition) ? 3 : 1,
    bindings,
    auditConfigs: (paths.includes('audit_configs') ? requested : current).auditConfigs,
    etag: Buffer.from(String(Number(current.etag.toString()) + 1)),
  };
}

function checkVersion(version: number): void {
  if (![0, 1, 3].includes(version))
    throw invalidArgument(`the policy version is ${version}; it must be 0, 1 or 3`);
}

const roleForm = /^((projects|organizations)\/[^/]+\/)?roles\/[\w.-]+$/;
const memberForm =
  /^(all(Authenticated)?Users|(deleted:)?(user|serviceAccount|group|domain|principal(Set)?|project(Owner|Editor|Viewer)):.+)$/;

function checkBinding({ role, members, condition }: Binding, version: number): void {
  if (!roleForm.test(role)) throw invalidArgument(`"${role}" is not a role of the form roles/NAME`);
  const wrong = members.find((member) => !memberForm.test(member));
  if (wrong !== undefined)
    throw invalidArgument(
      `the member "${wrong}" does not begin with its kind, such as user: or serviceAccount:`,
    );
  if (condition && version !== 3)
    throw invalidArgument(`the policy version is ${version}; a condition needs 3`);
}
