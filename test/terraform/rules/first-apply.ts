import { deployedIn } from './deployables.ts';
import { type Applied, blockOf, hasWaitedFor, isSame, type Rule, textOf } from './world.ts';

function namesFirestore({ values }: Applied): boolean {
  const variables = blockOf(blockOf(values, 'template'), 'containers')?.env;
  return Array.isArray(variables) && variables.some(({ name }) => name === 'FIRESTORE_DATABASE');
}

/**
 * Rules for the order in which a new project's resources must be created. They check the declared
 * dependencies, because an apply can get the order right by chance.
 */
export const firstApplyRules: readonly Rule[] = [
  {
    name: 'a Pub/Sub service agent that was created on request may sign the tokens of pushes',
    findings: (world) =>
      world.all('google_pubsub_subscription').flatMap((subscription) => {
        const role = 'roles/iam.serviceAccountTokenCreator';
        const token = blockOf(blockOf(subscription.values, 'push_config'), 'oidc_token');
        const on = textOf(token?.service_account_email);
        const grant = world
          .all('google_service_account_iam_member')
          .find(
            ({ values }) =>
              values.role === role &&
              /^serviceAccount:service-\d+@gcp-sa-pubsub\./.test(textOf(values.member)) &&
              isSame(textOf(values.service_account_id), on),
          );
        return !token || (grant && hasWaitedFor(subscription, grant))
          ? []
          : [`${subscription.address}: it is created before the agent has ${role} on ${on}`];
      }),
  },
  {
    name: "a release function is created first, so that no functions race for Google's source bucket",
    findings(world) {
      const functions = deployedIn(world).filter(({ kind }) => kind !== 'appengine');
      const release = functions.find(({ kind }) => kind === 'release');
      return functions
        .filter((one) => release && one !== release && !hasWaitedFor(one, release))
        .map(({ address }) => `${address}: it does not wait for the release function`);
    },
  },
  {
    name: "no job has a retry count of 0, which Google's provider plans again after every apply",
    findings: (world) =>
      world
        .all('google_cloud_scheduler_job')
        .filter(({ values }) => blockOf(values, 'retry_config')?.retry_count === 0)
        .map(({ address }) => `${address}: omit retry_config`),
  },
  {
    name: 'database access propagates while the indexes are built',
    findings: (world) =>
      world
        .all('google_project_iam_member')
        .filter(({ values }) => values.role === 'roles/datastore.user')
        .filter(({ address, waitedFor = [] }) => {
          // Checks only the indexes of the grant's own module. A service that shares another
          // module's database has to wait for that whole module.
          const module = address.slice(0, address.indexOf('google_project_iam_member'));
          return waitedFor.includes(`${module}module.firestore.google_firestore_index.this`);
        })
        .map(({ address }) => `${address}: it is granted only after the indexes are built`),
  },
  {
    name: 'no service starts before all indexes and field settings are applied',
    findings(world) {
      const settings = [
        ...world.all('google_firestore_index'),
        ...world.all('google_firestore_field'),
      ];
      const services = [
        ...deployedIn(world).filter(({ environment }) => environment.FIRESTORE_DATABASE),
        ...world.all('google_cloud_run_v2_service').filter(namesFirestore),
      ];
      return services.flatMap((service) => {
        const late = settings.find((setting) => !hasWaitedFor(service, setting));
        return late ? [`${service.address}: it does not wait for ${late.address}`] : [];
      });
    },
  },
];
