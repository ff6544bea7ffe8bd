import type { Json } from './json.ts';

export interface Api {
  /** The provider reads the API's address from `GOOGLE_{variable}_CUSTOM_ENDPOINT`. */
  readonly variable: string;
  /** The part of the API's URL that follows its name, such as `v1/`. */
  readonly base: string;
  /** Wraps the result of a write in a finished operation, if the API has operations. */
  readonly operation?: (response: Json) => Json;
}

const operation = (response: Json): Json => ({ name: 'apps/-/operations/1', done: true, response });

/** Every API that the modules and the examples use, by the first segment of its path on the mock. */
export const apis: Readonly<Record<string, Api>> = {
  appengine: { variable: 'APP_ENGINE', base: 'v1/', operation },
  artifactregistry: { variable: 'ARTIFACT_REGISTRY', base: 'v1/', operation },
  cloudbilling: { variable: 'CLOUD_BILLING', base: 'v1/' },
  cloudfunctions: { variable: 'CLOUDFUNCTIONS2', base: 'v2/', operation },
  cloudresourcemanager: { variable: 'RESOURCE_MANAGER', base: 'v1/' },
  cloudscheduler: { variable: 'CLOUD_SCHEDULER', base: 'v1/' },
  cloudtasks: { variable: 'CLOUD_TASKS', base: 'v2/' },
  compute: { variable: 'COMPUTE', base: 'v1/', operation: () => ({ name: '1', status: 'DONE' }) },
  firestore: { variable: 'FIRESTORE', base: 'v1/', operation },
  iam: { variable: 'IAM_BETA', base: 'v1/' },
  logging: { variable: 'LOGGING', base: 'v2/' },
  memorystore: { variable: 'MEMORYSTORE', base: 'v1/', operation },
  monitoring: { variable: 'MONITORING', base: '' },
  networkconnectivity: { variable: 'NETWORK_CONNECTIVITYV1', base: 'v1/', operation },
  pubsub: { variable: 'PUBSUB', base: 'v1/' },
  redis: { variable: 'REDIS', base: 'v1/', operation },
  run: { variable: 'CLOUD_RUN_V2', base: 'v2/', operation },
  secretmanager: { variable: 'SECRET_MANAGER', base: 'v1/' },
  serviceusage: { variable: 'SERVICE_USAGE', base: 'v1/', operation },
  storage: { variable: 'STORAGE', base: 'storage/v1/' },
  vpcaccess: { variable: 'VPC_ACCESS', base: 'v1/', operation },
};
