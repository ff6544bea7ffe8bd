import type { Emulator } from '../../../src/emulator/server.ts';
import type { Cloud, Resource } from '../provider/cloud.ts';
import type { Hook, Hooks } from '../provider/hooks.ts';
import { objectsOf, text, type Values } from '../provider/values.ts';

/**
 * An IAM grant (`…_iam_member`) that Terraform has applied. `on` is the full name of the resource.
 */
export type AppliedGrant = { readonly account: string; readonly role: string; readonly on: string };

const inProject = ({ project }: Values) => `projects/${text(project)}`;
const inLocation = (values: Values) => `${inProject(values)}/locations/${text(values.location)}`;

/** A condition narrows a grant on the project to the resource that it names. */
function conditionedOn(values: Values): string {
  const [condition] = objectsOf(values.condition);
  return condition ? (/"([^"]*)"/.exec(text(condition.expression))?.[1] ?? '') : inProject(values);
}

const resourceOf: Readonly<Record<string, (values: Values) => string>> = {
  google_artifact_registry_repository_iam_member: (values) =>
    `${inLocation(values)}/repositories/${text(values.repository)}`,
  google_cloud_run_v2_service_iam_member: (values) =>
    `${inLocation(values)}/services/${text(values.name)}`,
  google_cloud_tasks_queue_iam_member: (values) =>
    `${inLocation(values)}/queues/${text(values.name)}`,
  google_project_iam_member: conditionedOn,
  google_pubsub_schema_iam_member: (values) =>
    `${inProject(values)}/schemas/${text(values.schema)}`,
  google_pubsub_subscription_iam_member: (values) =>
    `${inProject(values)}/subscriptions/${text(values.subscription)}`,
  google_pubsub_topic_iam_member: (values) => `${inProject(values)}/topics/${text(values.topic)}`,
  google_secret_manager_secret_iam_member: (values) => text(values.secret_id),
  google_service_account_iam_member: (values) => text(values.service_account_id),
  google_storage_bucket_iam_member: (values) => `projects/_/buckets/${text(values.bucket)}`,
};

/** @throws Error for a type of grant that is not known here, which would otherwise go unchecked */
export const grantsIn = (resources: readonly Resource[]): readonly AppliedGrant[] =>
  resources
    .filter(({ type }) => type.endsWith('_iam_member'))
    .map(({ type, values }) => {
      const on = resourceOf[type]?.(values);
      if (on === undefined) throw new Error(`the stage does not know what a ${type} is on`);
      return {
        account: text(values.member).replace(/^serviceAccount:/, ''),
        role: text(values.role),
        on,
      };
    });

/** The roles that the emulator enforces. */
export const isEmulated = ({ role }: AppliedGrant): boolean =>
  /^roles\/(pubsub\.|datastore\.|cloudtasks\.|iam\.serviceAccountUser$|appengine\.appViewer$)/.test(
    role,
  );

export type Accounts = {
  readonly hooks: Hooks;
  /** The emulator's addresses for a process that runs as this account. */
  envOf(email: string, cloud: Cloud): Promise<Readonly<Record<string, string>>>;
};

/**
 * Keeps the permissions of each service account in the emulator equal to the grants that Terraform
 * has applied.
 */
export function createAccounts(emulator: Pick<Emulator, 'account'>): Accounts {
  const opened = new Set<string>();
  const envOf = async (email: string, cloud: Cloud) => {
    // Opens the account's ports before reading its grants, so that grants read before this wait
    // cannot overwrite a later change.
    await emulator.account(email);
    opened.add(email);
    const grants = grantsIn(cloud.all()).filter(
      (grant) => grant.account === email && isEmulated(grant),
    );
    return (
      await emulator.account(
        email,
        grants.map(({ role, on }) => ({ role, on })),
      )
    ).env;
  };
  const update = async ({ member }: Values, cloud: Cloud) => {
    const email = text(member).replace(/^serviceAccount:/, '');
    if (opened.has(email)) await envOf(email, cloud);
    return undefined;
  };
  const hook: Hook = { create: update, delete: update };
  return { envOf, hooks: Object.fromEntries(Object.keys(resourceOf).map((type) => [type, hook])) };
}
