import { rolePermissions } from './roles.ts';

/** A role that an account has. */
export type Grant = {
  /** Such as `roles/pubsub.publisher`. */
  readonly role: string;
  /**
   * The full name of a project, topic, subscription, snapshot, schema, database, queue or service
   * account. Every project when absent.
   */
  readonly on?: string;
  /** The permissions of a custom role, whose name is `projects/PROJECT/roles/NAME`. */
  readonly permissions?: readonly string[];
};

const resourceForm =
  /^projects\/[^/]+(\/(topics|subscriptions|snapshots|schemas|databases|serviceAccounts|locations\/[^/]+\/queues)\/[^/]+)?$/;
const customRole = /^(projects|organizations)\/[^/]+\/roles\/[\w.]+$/;
/**
 * A role of another service, such as `roles/logging.logWriter`, allows no call to the emulator, as
 * on Google Cloud.
 */
const roleOfAnotherService = /^roles\/(?!(pubsub|datastore|cloudtasks)\.)\w+\.[\w.]+$/;
const fields = ['role', 'on', 'permissions'];

/** @throws Error for anything but an email address */
export function checkEmail(email: unknown): string {
  if (typeof email === 'string' && /^[^\s@:/]+@[^\s@:/]+$/.test(email)) return email;
  throw new Error(
    `the account is ${JSON.stringify(email)}; it must be an email address, such as shop@PROJECT.iam.gserviceaccount.com`,
  );
}

/**
 * Validates grants at run time, since they may come from a file or over HTTP.
 *
 * @throws Error that names the wrong grant
 */
export function checkGrants(email: string, given: unknown): readonly Grant[] {
  if (!Array.isArray(given))
    throw new Error(`the grants of ${email} must be an array of { role, on }`);
  for (const [index, grant] of given.entries()) {
    const problem = problemIn(grant);
    if (problem) throw new Error(`grant ${index + 1} of ${email}: ${problem}`);
  }
  return structuredClone(given);
}

function problemIn(grant: unknown): string | undefined {
  if (typeof grant !== 'object' || grant === null || Array.isArray(grant))
    return 'it must be an object { role, on }';
  const { role, on, permissions } = grant as Record<string, unknown>;
  const unknown = Object.keys(grant).find((field) => !fields.includes(field));
  if (unknown !== undefined)
    return `unknown field "${unknown}"; expected one of ${fields.join(', ')}`;
  if (on !== undefined && !(typeof on === 'string' && resourceForm.test(on)))
    return `on is ${JSON.stringify(on)}; it must be a full resource name, such as projects/PROJECT/topics/TOPIC or projects/PROJECT/serviceAccounts/EMAIL`;
  if (typeof role === 'string' && customRole.test(role)) {
    const isListed =
      Array.isArray(permissions) &&
      permissions.every((one) => typeof one === 'string' && /^\w+\.\w+\.\w+$/.test(one));
    return isListed
      ? undefined
      : `the custom role ${role} needs permissions, such as ["pubsub.topics.publish"]`;
  }
  if (typeof role !== 'string' || !(rolePermissions.has(role) || roleOfAnotherService.test(role)))
    return `unknown role ${JSON.stringify(role)}; expected one of ${[...rolePermissions.keys()].join(', ')}`;
  return permissions === undefined
    ? undefined
    : `${role} is predefined; only a custom role takes permissions`;
}
