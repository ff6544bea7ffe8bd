import { listOf, matching, objectOf, optional, rule } from '../core/schema.ts';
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
  /^projects\/[^\s/]+(\/(topics|subscriptions|snapshots|schemas|databases|serviceAccounts|locations\/[^\s/]+\/queues)\/[^\s/]+)?$/;
const customRole = /^(projects|organizations)\/[^/]+\/roles\/[\w.]+$/;
/**
 * A role of another service, such as `roles/logging.logWriter`, allows no call to the emulator, as
 * on Google Cloud.
 */
const roleOfAnotherService = /^roles\/(?!(pubsub|datastore|cloudtasks)\.)\w+\.[\w.]+$/;
const isRole = (role: string) =>
  rolePermissions.has(role) || customRole.test(role) || roleOfAnotherService.test(role);

export const grantSchema = objectOf(
  {
    role: rule(
      `a custom role, or one of ${[...rolePermissions.keys()].join(', ')}`,
      (role) => typeof role === 'string' && isRole(role),
    ),
    on: optional(
      matching(
        resourceForm,
        'a full resource name, such as projects/PROJECT/topics/TOPIC or projects/PROJECT/serviceAccounts/EMAIL',
      ),
    ),
    permissions: optional(listOf(matching(/^\w+\.\w+\.\w+$/, 'of the form pubsub.topics.publish'))),
  },
  { problemIn },
);

function problemIn({ role, permissions }: Grant): string | undefined {
  if (!customRole.test(role))
    return permissions && `${role} is predefined; only a custom role takes permissions`;
  return permissions
    ? undefined
    : `the custom role ${role} needs permissions, such as ["pubsub.topics.publish"]`;
}
