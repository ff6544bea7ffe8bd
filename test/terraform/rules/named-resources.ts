import { type Deployed, deployedIn, usesFirestore } from './deployables.ts';
import { blockOf, isSame, type Rule, textOf } from './world.ts';

/** The environment variables that name a resource, each with the resource's type. */
const namesOf: Readonly<Record<string, string>> = {
  DEAD_LETTER_TOPIC: 'google_pubsub_topic',
  FINAL_TOPIC: 'google_pubsub_topic',
  FIFO_LANE_TOPIC: 'google_pubsub_topic',
  TARGET_TOPICS: 'google_pubsub_topic',
  SINK: 'google_pubsub_topic',
  SUBSCRIPTION: 'google_pubsub_subscription',
  TASK_QUEUES: 'google_cloud_tasks_queue',
  DRAINING_QUEUES: 'google_cloud_tasks_queue',
  FIRESTORE_DATABASE: 'google_firestore_database',
  RELEASE_ACCOUNT: 'google_service_account',
};

export type NamedResource = {
  readonly variable: string;
  readonly type: string;
  readonly name: string;
};

/** The resources that a deployable's environment variables name. */
export function resourcesNamedBy(deployed: Deployed): readonly NamedResource[] {
  const defaults = usesFirestore(deployed) ? { FIRESTORE_DATABASE: '(default)' } : {};
  return Object.entries({ ...defaults, ...deployed.environment }).flatMap(([variable, value]) => {
    const type = namesOf[variable];
    // A sink may also be a URL or a module, which names no resource.
    const names = variable === 'SINK' ? (/^topic:(.+)$/.exec(value)?.[1] ?? '') : value;
    return type === undefined
      ? []
      : names.split(',').flatMap((name) => (name === '' ? [] : [{ variable, type, name }]));
  });
}

export const namedResourceRules: readonly Rule[] = [
  {
    name: 'every resource that an environment names exists',
    findings: (world) =>
      deployedIn(world).flatMap((deployed) =>
        resourcesNamedBy(deployed)
          .filter(
            ({ type, name }) =>
              !world.there(type).some(({ values }) => isSame(textOf(values.id), name)),
          )
          .map(
            ({ variable, name }) =>
              `${deployed.address}: ${variable} names ${name}, which is not there`,
          ),
      ),
  },
  {
    name: 'no tasks are made in a queue that is to be emptied',
    findings: (world) => {
      const told = deployedIn(world).flatMap((deployed) =>
        resourcesNamedBy(deployed).map((one) => ({ ...one, address: deployed.address })),
      );
      const draining = told.flatMap(({ variable, name }) =>
        variable === 'DRAINING_QUEUES' ? [name] : [],
      );
      return told
        .filter(({ variable, name }) => variable === 'TASK_QUEUES' && draining.includes(name))
        .map(
          ({ address, name }) =>
            `${address}: TASK_QUEUES names ${name}, which is among DRAINING_QUEUES`,
        );
    },
  },
  {
    name: 'tasks go to the App Engine service that is deployed',
    findings: (world) => {
      const services = deployedIn(world).flatMap(({ kind, name }) =>
        kind === 'appengine' ? [name] : [],
      );
      const called = [
        ...world.all('google_cloud_tasks_queue').map(({ address, values }) => ({
          address,
          service: textOf(blockOf(values, 'app_engine_routing_override')?.service),
        })),
        ...deployedIn(world).map(({ address, environment }) => ({
          address,
          service: environment.RELEASE_SERVICE ?? '',
        })),
      ];
      return called
        .filter(({ service }) => service !== '' && !services.includes(service))
        .map(
          ({ address, service }) =>
            `${address}: its tasks go to the service ${service}; deployed is ${services.join(', ') || 'none'}`,
        );
    },
  },
];
