import { hasSink } from '../../../src/shared/core/names.ts';
import { type Deployed, deployedIn, pushedTo } from './deployables.ts';
import { type NamedResource, resourcesNamedBy } from './named-resources.ts';
import {
  type Applied,
  blockOf,
  type Fields,
  hasWaitedFor,
  isSame,
  type Rule,
  textOf,
  type World,
} from './world.ts';

/** A role, and the one resource that it is needed on. */
export type Need = { readonly role: string; readonly on: string };

/**
 * For each role, the resource type of its grant and the attribute that names the target. All other
 * roles are granted on the project.
 */
const grantTargets: Readonly<Record<string, readonly [type: string, on: string]>> = {
  'roles/cloudtasks.enqueuer': ['google_cloud_tasks_queue_iam_member', 'name'],
  'roles/cloudtasks.taskDeleter': ['google_cloud_tasks_queue_iam_member', 'name'],
  'roles/iam.serviceAccountUser': ['google_service_account_iam_member', 'service_account_id'],
  'roles/pubsub.publisher': ['google_pubsub_topic_iam_member', 'topic'],
  'roles/pubsub.viewer': ['google_pubsub_subscription_iam_member', 'subscription'],
  'roles/run.invoker': ['google_cloud_run_v2_service_iam_member', 'name'],
  'roles/storage.admin': ['google_storage_bucket_iam_member', 'bucket'],
  'roles/secretmanager.secretAccessor': ['google_secret_manager_secret_iam_member', 'secret_id'],
};

/** Whether the condition of a project-level grant covers this resource. */
function includes(condition: Fields | undefined, resource: string): boolean {
  if (!condition) return true;
  const [, how, name = ''] =
    /^resource\.name( == |\.startsWith\()"([^"]*)"\)?$/.exec(textOf(condition.expression)) ?? [];
  return how === ' == ' ? resource === name : how !== undefined && resource.startsWith(name);
}

/** Finds the grant that gives an account a role on a resource. */
export function grantOf(world: World, { role, on }: Need, email: string): Applied | undefined {
  const [type, member] = grantTargets[role] ?? ['google_project_iam_member'];
  return world
    .all(type)
    .filter(({ values }) => values.role === role && values.member === `serviceAccount:${email}`)
    .find(({ values }) =>
      member ? isSame(textOf(values[member]), on) : includes(blockOf(values, 'condition'), on),
    );
}

/** The role that a deployable needs on each type of resource that its settings name. */
const roleOn: Readonly<Record<string, string>> = {
  google_cloud_tasks_queue: 'roles/cloudtasks.enqueuer',
  google_firestore_database: 'roles/datastore.user',
  google_pubsub_subscription: 'roles/pubsub.viewer',
  google_pubsub_topic: 'roles/pubsub.publisher',
  google_service_account: 'roles/iam.serviceAccountUser',
};
/** A function's subscription and dead-letter topic are created after the function. */
const createdAfterFunction = ['DEAD_LETTER_TOPIC', 'SUBSCRIPTION'];

/**
 * This variable names old queues whose remaining tasks still call the service. The service never
 * calls those queues, so it needs no role on them.
 */
const callers = 'DRAINING_QUEUES';

function neededFor({ environment }: Deployed, told: readonly NamedResource[]): readonly Need[] {
  const database = (name: string) =>
    `projects/${environment.GOOGLE_CLOUD_PROJECT}/databases/${name}`;
  return told.map(({ type, name }) => ({
    role: roleOn[type] ?? '',
    on: type === 'google_firestore_database' ? database(name) : name,
  }));
}

function neededForPostgres({ environment }: Deployed): readonly Need[] {
  const { CLOUD_SQL_INSTANCE: instance, DATABASE_URL_SECRET: version = '' } = environment;
  if (!instance) return [];
  const [project, , name] = instance.split(':');
  return [
    { role: 'roles/cloudsql.client', on: `projects/${project}/instances/${name}` },
    { role: 'roles/secretmanager.secretAccessor', on: version.replace(/\/versions\/.*/, '') },
  ];
}

/** The roles that a deployable needs at startup or for its first message. */
export function neededAtStart(deployed: Deployed): readonly Need[] {
  const { kind, environment, secrets } = deployed;
  const told = resourcesNamedBy(deployed).filter(
    ({ variable }) => variable !== callers && !createdAfterFunction.includes(variable),
  );
  const queues = told.filter(({ type }) => type === 'google_cloud_tasks_queue');
  // The tasks of a function that delivers to a sink call that function's own push endpoint, and not
  // App Engine.
  const callsAppEngine =
    !hasSink(kind) &&
    queues.length > 0 &&
    environment.DELAY_MODE !== 'handler-less' &&
    !environment.RELEASE_URL;
  return [
    ...neededFor(deployed, told),
    ...neededForPostgres(deployed),
    ...secrets.map((on) => ({ role: 'roles/secretmanager.secretAccessor', on })),
    // The delay function also deletes the tasks of replaced messages.
    ...(kind === 'delay'
      ? queues.map(({ name }) => ({ role: 'roles/cloudtasks.taskDeleter', on: name }))
      : []),
    ...(callsAppEngine
      ? [{ role: 'roles/appengine.appViewer', on: `projects/${environment.GOOGLE_CLOUD_PROJECT}` }]
      : []),
  ];
}

function neededLater(world: World, deployed: Deployed): readonly Need[] {
  const told = resourcesNamedBy(deployed).filter(({ variable }) =>
    createdAfterFunction.includes(variable),
  );
  // The delay function reads its subscription to find the topic that a message came from.
  const asked = deployed.kind === 'delay' ? pushedTo(world, deployed) : [];
  return [
    ...neededFor(deployed, told),
    ...asked.map(({ values }) => ({ role: 'roles/pubsub.viewer', on: textOf(values.id) })),
  ];
}

export const lacking = (
  world: World,
  { serviceAccount }: Deployed,
  needs: readonly Need[],
): readonly string[] =>
  needs
    .filter((need) => !grantOf(world, need, serviceAccount))
    .map(({ role, on }) => `${serviceAccount} has no ${role} on ${on}`);

export const grantRules: readonly Rule[] = [
  {
    name: 'every deployable may do what it is told to',
    findings: (world) =>
      deployedIn(world).flatMap((deployed) =>
        lacking(world, deployed, [...neededAtStart(deployed), ...neededLater(world, deployed)]).map(
          (reason) => `${deployed.address}: ${reason}`,
        ),
      ),
  },
  {
    name: 'no function is made before it may do what it begins with',
    findings: (world) =>
      deployedIn(world)
        .filter(({ kind }) => kind !== 'appengine')
        .flatMap((deployed) => {
          const grants = neededAtStart(deployed).flatMap(
            (need) => grantOf(world, need, deployed.serviceAccount) ?? [],
          );
          return grants
            .filter((grant) => !hasWaitedFor(deployed, grant))
            .map(({ address }) => `${deployed.address}: it does not wait for ${address}`);
        }),
  },
  {
    name: 'tasks that publish by themselves do so as an account that may',
    findings: (world) =>
      deployedIn(world)
        .filter(
          ({ kind, environment }) => kind === 'delay' && environment.DELAY_MODE === 'handler-less',
        )
        .flatMap((deployed) => {
          const email = deployed.environment.RELEASE_ACCOUNT ?? '';
          const topics = neededAtStart(deployed).filter(
            ({ role }) => role === 'roles/pubsub.publisher',
          );
          return topics
            .filter((need) => !grantOf(world, need, email))
            .map(
              ({ role, on }) =>
                `${deployed.address}: ${email}, as which its tasks publish, has no ${role} on ${on}`,
            );
        }),
  },
];
