// What a run may do in a project, and what it tells the user beforehand.

/** The names in `terraform/main.tf`. */
export const names = {
  prefix: 'ptk-verify',
  routeTopic: 'ptk-verify-messages',
  delayTopic: 'ptk-verify-delayed',
  sink: 'ptk-verify-sink',
  route: 'route-sink',
} as const;

/** The run has not started, and has changed nothing. */
export class Refusal extends Error {}

export type Resource = {
  readonly kind: string;
  /** The last part of the full name. */
  readonly name: string;
  readonly displayName?: string | undefined;
};

/** An entry of a list that gcloud prints. */
export type Listed = {
  readonly id?: string;
  readonly name?: string;
  readonly displayName?: string;
  readonly metadata?: { readonly name: string };
};

export const resourceOf = (kind: string, listed: Listed): Resource => ({
  kind,
  name: (listed.metadata?.name ?? listed.name ?? listed.id ?? '').replace(/^.*\//, ''),
  displayName: listed.displayName,
});

/** Display names reveal the accounts of both Terraform modules, whatever their prefix. */
const toolkitAccount = /^Pub\/Sub toolkit|: pushes, tasks and the schedule call the service/;

export const isToolkitResource = ({ name, displayName = '' }: Resource): boolean =>
  // App Engine's default account is named after the project, whose id may have the toolkit's prefix.
  !name.endsWith('@appspot.gserviceaccount.com') &&
  (/^(ptk-|pubsub-toolkit(@|$))/.test(name) || toolkitAccount.test(displayName));

export const listOf = (resources: readonly Resource[]): string =>
  resources.map(({ kind, name }) => `  ${kind} ${name}`).join('\n');

/** A new project has most APIs disabled, and has no resources of such an API. */
export const isDisabledApi = (error: string): boolean =>
  /SERVICE_DISABLED|has not been used in project|not enabled on project/.test(error);

export type Application = {
  readonly location: string;
  readonly hasServices: boolean;
};

export type AppEngine = {
  readonly application: Application | undefined;
  /** First-generation functions also use the default account, so it can have roles without an application. */
  readonly hasBuildRole: boolean;
};

export type Policy = {
  readonly bindings?: readonly { readonly role: string; readonly members?: readonly string[] }[];
};

/** Whether App Engine's default account already has a role that the module would grant. */
export function hasBuildRole(projectId: string, project: Policy, stagingBucket: Policy): boolean {
  const member = `serviceAccount:${projectId}@appspot.gserviceaccount.com`;
  const grants = ({ bindings = [] }: Policy, ...roles: readonly string[]) =>
    bindings.some(({ role, members }) => roles.includes(role) && members?.includes(member));
  return (
    grants(project, 'roles/artifactregistry.writer', 'roles/logging.logWriter') ||
    grants(stagingBucket, 'roles/storage.admin')
  );
}

/** The root module's input `app_engine`. */
export type AppEngineInput = {
  readonly create: boolean;
  readonly location: string;
  readonly service: string;
  readonly grant_default_account: boolean;
};

/** Never replaces an existing service, or manages an existing grant, which a destroy would revoke. */
export const appEngineInputOf = (
  { application, hasBuildRole }: AppEngine,
  region: string,
): AppEngineInput => ({
  create: !application,
  location: application?.location ?? region,
  // An application's first service must be the default service.
  service: application?.hasServices ? names.prefix : 'default',
  grant_default_account: !hasBuildRole,
});

const existingRoleNotice = `App Engine's default account already has a role for builds, so this command changes none of its roles.
If App Engine's build is denied access, see grant_default_account in terraform/README.md.`;

export function announcementOf(projectId: string, region: string, input: AppEngineInput): string {
  const { create, location, service } = input;
  const isDefault = service === 'default';
  const list = (...items: readonly (string | false)[]) =>
    items.flatMap((item) => (item ? [`  - ${item}`] : []));
  return [
    `In the project ${projectId}, in ${region}, this command creates and then removes:`,
    ...list(
      'two Cloud Run functions (a route and the delay function) and a private Cloud Run service',
      !isDefault && `the service ${service} in the existing App Engine application`,
      'Pub/Sub topics and subscriptions, Cloud Tasks queues and Cloud Scheduler jobs',
      `the Firestore database ${names.prefix}, a bucket and an image repository`,
      'service accounts and their IAM grants, alert policies, log-based metrics and a dashboard',
    ),
    '',
    'Google never lets anyone delete these, except by deleting the project:',
    ...list(
      create && `the App Engine application. Its region, ${location}, can never be changed`,
      isDefault &&
        "App Engine's default service. Its last version stays deployed, and scales to zero",
      'the service agents that Google creates for the enabled APIs',
    ),
    '',
    'These also remain:',
    ...list(
      'the names of the deleted queues, which stay reserved for up to 7 days',
      'the enabled APIs, and the logs',
      'what Google creates by itself: default service accounts, the bucket gcf-v2-sources-…,\n' +
        "    App Engine's buckets and images, and possibly a (default) Firestore database",
    ),
    '',
    ...(input.grant_default_account ? [] : [existingRoleNotice, '']),
    'Allow an hour or more. Google bills the project for what the run uses.',
  ].join('\n');
}
