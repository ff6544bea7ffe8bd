import { agentParentOf, agentType } from '../provider/cloud.ts';
import { deployedIn } from './deployables.ts';
import { blockOf, hasWaitedFor, isSame, type Rule, textOf } from './world.ts';

/** The order that a new project needs. An apply can get it right by chance. */
export const firstApplyRules: readonly Rule[] = [
  {
    name: 'grants to the Pub/Sub service agent wait until it exists',
    findings(world) {
      const created = world.all(agentType);
      return world
        .all()
        .filter(({ values }) => created.length > 0 && agentParentOf(values.member))
        .filter((grant) => !created.some((agent) => hasWaitedFor(grant, agent)))
        .map(({ address }) => `${address}: it does not wait for the Pub/Sub service agent`);
    },
  },
  {
    name: 'a Pub/Sub service agent that was created on request may sign the tokens of pushes',
    findings: (world) =>
      world.all(agentType).flatMap(({ values: { parent } }) => {
        const agent = `service-${textOf(parent).split('/')[1]}@gcp-sa-pubsub.iam.gserviceaccount.com`;
        const role = 'roles/iam.serviceAccountTokenCreator';
        return world.all('google_pubsub_subscription').flatMap((subscription) => {
          const token = blockOf(blockOf(subscription.values, 'push_config'), 'oidc_token');
          const on = textOf(token?.service_account_email);
          const grant = world
            .all('google_service_account_iam_member')
            .find(
              ({ values }) =>
                values.role === role &&
                values.member === `serviceAccount:${agent}` &&
                isSame(textOf(values.service_account_id), on),
            );
          return !token || (grant && hasWaitedFor(subscription, grant))
            ? []
            : [`${subscription.address}: it is created before ${agent} has ${role} on ${on}`];
        });
      }),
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
        ...world.all('google_cloud_run_v2_service'),
      ];
      return services.flatMap((service) => {
        const late = settings.find((setting) => !hasWaitedFor(service, setting));
        return late ? [`${service.address}: it does not wait for ${late.address}`] : [];
      });
    },
  },
];
